"""An HTTP client that imitates a browser, keeps a session cookie and signs console actions."""

import html
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from html.parser import HTMLParser
from typing import Any, Final
from urllib.parse import quote, urlsplit

import httpx
from starlette.types import ASGIApp

from capabilities import base64url
from capabilities.keys import OperatorKey
from server.console.app import COOKIE
from tests.support.operators import key_of

ADDRESS: Final = "http://remit.localhost:8767"


@dataclass(slots=True)
class Form:
    """A form of a page: where it goes, what it brings along, what is to be signed."""

    action: str
    message: str | None
    fields: dict[str, str] = field(default_factory=dict)


class _Forms(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.found: list[Form] = []
        self._within = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        named = dict(attrs)
        if tag == "form":
            self.found.append(Form(action=named.get("action") or "", message=named.get("data-sign")))
            self._within = True
        elif tag == "input" and self._within and named.get("type") == "hidden":
            self.found[-1].fields[named.get("name") or ""] = named.get("value") or ""

    def handle_endtag(self, tag: str) -> None:
        self._within = self._within and tag != "form"


def forms(page: httpx.Response) -> list[Form]:
    """Every form that stands there."""
    parser = _Forms()
    parser.feed(page.text)
    return parser.found


def text(page: httpx.Response) -> str:
    """What a person reads, roughly: no tags, one space between words."""
    body = re.sub(r"<(script|style).*?</\1>", " ", page.text, flags=re.DOTALL)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", body)).split())


class Visitor:
    """One browser."""

    def __init__(self, app: ASGIApp | None, address: str = ADDRESS) -> None:
        """app: None for a console that listens on this machine; only browsers know what `remit.localhost` is."""
        transport = None if app is None else httpx.ASGITransport(app=app)
        here = address.replace("remit.localhost", "127.0.0.1")
        self._http = httpx.AsyncClient(
            transport=transport, base_url=here, timeout=60, headers={"Host": urlsplit(address).netloc}
        )
        self.app = app
        self.address = address
        self.cookie = ""
        self.expects_errors = False
        self.key: OperatorKey | None = None

    async def leaves(self) -> None:
        """Ends the connections to a console that listens."""
        await self._http.aclose()

    async def get(self, path: str, **headers: str) -> httpx.Response:
        """Follows a link, or types an address."""
        return await self._sent("GET", path, {"Sec-Fetch-Site": "same-origin", "Sec-Fetch-Mode": "navigate"}, headers)

    async def post(self, path: str, fields: Mapping[str, str], **headers: str) -> httpx.Response:
        """What a script of a page sends."""
        own = {"Sec-Fetch-Site": "same-origin", "Origin": self.address}
        return await self._sent("POST", path, own, headers, data=dict(fields))

    async def submit(self, page: httpx.Response, action: str, **fields: str) -> httpx.Response:
        """Fill in the form that goes there and send it, signed if it wants to be."""
        wanted = {name: fields[name] for name in ("verb", "subject") if name in fields}
        found = next(
            form
            for form in forms(page)
            if form.action == action and all(form.fields.get(name, value) == value for name, value in wanted.items())
        )
        return await self.post(action, found.fields | fields | self.signature(found.message))

    def signature(self, message: str | None) -> dict[str, str]:
        """As the page's script makes it."""
        raw = base64url.decode(message or "")
        if not raw or self.key is None:
            return {}
        return {"signature": base64url.encode(self.key.private.sign(raw))}

    async def logs_in(self, name: str = "olivia", to: str = "/", key: OperatorKey | None = None) -> httpx.Response:
        """With that operator's key."""
        self.key = key or key_of(name)
        return await self.submit(await self.get(f"/login?to={quote(to, safe='')}"), "/login")

    async def does(self, page: httpx.Response, verb: str, **fields: str) -> httpx.Response:
        """Asks for an act, and signs it on the page that says what it is."""
        return await self._confirm(await self.submit(page, "/acts", verb=verb, **fields))

    async def undoes(self, page: httpx.Response, command_id: str) -> httpx.Response:
        """Press the command's Undo button, and sign the request as the page's script does."""
        return await self._confirm(await self.submit(page, f"/undo/{command_id}"))

    async def _confirm(self, asked: httpx.Response) -> httpx.Response:
        if asked.status_code != 200:
            return asked
        shown = await self.get(asked.json()["go"])
        return await self.submit(shown, asked.json()["go"])

    async def _sent(
        self, method: str, path: str, own: Mapping[str, str], headers: Mapping[str, str], **body: Any
    ) -> httpx.Response:
        changed = {name.replace("_", "-"): value for name, value in headers.items()}
        sent = {**own, **({"Cookie": f"{COOKIE}={self.cookie}"} if self.cookie else {}), **changed}
        sent = {name: value for name, value in sent.items() if value}
        answer = await self._http.request(method, path, headers=sent, **body)
        assert answer.status_code != 500 or self.expects_errors, f"{method} {path} failed: see the log"
        for kept in answer.headers.get_list("set-cookie"):
            self.cookie = kept.partition(";")[0].partition("=")[2].strip('"')
        return answer
