"""Renders templates and serves static files.

All template output is escaped and has its hidden characters made visible. The `shown` filter also highlights them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from execution.text.invisible_chars import visible
from execution.views.causes import explain
from execution.views.outages import advice, condition
from server.admin.event_text import gist
from server.console import _times, wording
from server.console.sessions import Session
from server.installation import Installation
from server.transport.http_guard import document

HERE: Final = Path(__file__).parent
KINDS: Final[Mapping[str, str]] = {
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
}
FILES: Final = frozenset({"console.css", "console.js", "live.js", "passkeys.js", "queue.js", "times.js", "icon.svg"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Visit:
    """A logged-in operator's request. `left_s` is the session's remaining time.

    `active` is false for an automatic refresh.
    """

    at: Installation
    session: Session
    request: Request
    left_s: float
    active: bool = True

    @property
    def operator(self) -> str:
        """The operator's name."""
        return self.session.operator

    @property
    def now_ms(self) -> int:
        """The current time."""
        return self.at.clock.now_ms()


def rendered(template: str, visit: Visit | None, status: int = 200, /, **values: Any) -> Response:
    """Render a page. `visit` is None before login."""
    return HTMLResponse(_TEMPLATES.get_template(template).render(visit=visit, **values), status)


async def static(request: Request) -> Response:
    """Serve one of the files in `FILES`."""
    name = request.path_params["name"]
    if name not in FILES:
        return document(404, {"error": "not_found"})
    content = (HERE / "static" / name).read_bytes()
    return Response(content, media_type=KINDS[Path(name).suffix])


def _finished(value: object) -> object:
    """Make hidden characters visible in every template value."""
    return visible(value, keep="\n\t") if isinstance(value, str) and not isinstance(value, Markup) else value


_TEMPLATES: Final = Environment(
    loader=FileSystemLoader(HERE / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    finalize=_finished,
)
_TEMPLATES.filters |= {
    "shown": wording.shown,
    "moment": _times.moment,
    "age": wording.lasting,
    "said": wording.said,
    "tone": wording.tone,
    "step": wording.step,
    "told": _times.told,
    "notice": _times.notice,
    "clock": _times.clock,
    "ago": wording.ago,
    "kind": wording.kind,
    "review_title": wording.review_title,
    "time": wording.time,
    "took": wording.took,
}
_TEMPLATES.globals |= {
    "state": wording.state,
    "link": wording.link,
    "rejections": wording.REJECTIONS,
    "advice": advice,
    "condition": condition,
    "explain": explain,
    "gist": gist,
}
