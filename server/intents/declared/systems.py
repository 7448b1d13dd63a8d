"""A worker's connections for one version of a declaration in one place. Only this module reads their secrets.

The clients are imported on first use, so that gateways and the CLI do not load them.
"""

import asyncio
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urljoin, urlsplit

from pydantic import BaseModel

from _remit import hide_home
from adapters.http.addresses import path_and_query
from adapters.upstream.calls import (
    SIGN_IN_NEEDED,
    DeclaredRequest,
    RequestSender,
    ToolMismatch,
    ToolRequest,
    Upstream,
    text_digest,
    with_query,
)
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import FailureClass, WriteOutcome
from execution.core.request import Prepared
from execution.intents.model import Secret
from server.configuration.loader import ConfigSecret
from server.intents.declared import history
from server.intents.declared.encoding import build_request, render_headers, render_url
from server.intents.declared.expressions import BadValue, Scope, render_templates, render_text, template_references
from server.intents.declared.models import check_url, settings_scope
from server.intents.declared.outcomes import UnusableLookup
from server.intents.declared.runtime import IntentRuntime
from server.intents.declared.schema import CallTable, Declaration, InvalidDeclaration, SystemTable, ToolStepTable
from server.intents.declared.schemas.changes import fits_both_schemas
from server.intents.declared.schemas.tool_updates import CallUpdates

if TYPE_CHECKING:
    from mcp_types import Tool

    from adapters.upstream.mcp_upstream import McpUpstream
    from adapters.upstream.sign_ins import StoredSignIn
    from server.intents.declared.http_client import SystemCredentials

QUERY_S: Final = 20.0


def query_timeout_s(system: SystemTable) -> float:
    """Return how long an agent's read waits for a response or for progress."""
    return system.timeout_s or QUERY_S


class SystemConnection:
    """Makes calls to one system. Its methods raise Unprepared."""

    def __init__(self, name: str, declaration: Declaration, settings: BaseModel | None, runtime: IntentRuntime) -> None:
        self.name, self.system = name, declaration.systems[name]
        self._runtime, self._intent, self.network = runtime, declaration.name, runtime.network()
        secrets = {key: value.get() for key, value in settings or () if isinstance(value, Secret)}
        self._scope = {**settings_scope(declaration, settings), "secrets": secrets}
        references = template_references(self.system.templates())
        for root, key, *_ in (each for each in references if each[0] in self._scope):
            if key not in self._scope[root]:
                raise BadValue("setting_not_configured", f"an unfinished {self._intent} command needs {root}.{key}")
        self._url = render_url(self.system.url or "", self._scope)
        self._check_url()
        self._http: Upstream[DeclaredRequest] | None = None
        self._mcp: McpUpstream | None = None
        self._digests: dict[str, str] = {}

    async def read(self, call: CallTable, scope: Scope, target: str | None = None) -> CallResponse:
        """Make a read-only call. `target` replaces the declared path and query, to fetch a later page."""
        upstream, rendered = self._render(call, scope)
        rendered = replace(rendered, timeout_s=max(rendered.timeout_s, query_timeout_s(self.system)))
        with self._explain_mismatch():
            return await upstream.read(replace(rendered, target=target) if target else rendered)

    async def query(
        self, call: CallTable, scope: Scope, *, read_only: bool, reviewed_schema: Mapping[str, Any] | None = None
    ) -> CallResponse:
        """Make an agent's read. With `read_only`, the server must still say that the tool changes nothing."""
        upstream, rendered = self._render(call, scope, reviewed_schema, read_only=read_only)
        with self._explain_mismatch():
            return await upstream.read(replace(rendered, for_agent=True, timeout_s=query_timeout_s(self.system)))

    async def prepare(self, call: CallTable, scope: Scope, judge: Callable[[CallResponse], WriteOutcome]) -> Prepared:
        """Build a write without sending it."""
        # `max_run_s` lets the engine send a write again after a fixed time, so such a write cannot be left running.
        patient = getattr(call, "max_run_s", None) is None and self.system.max_run_s is None
        upstream, rendered = self._render(call, scope, patient=patient)
        with self._explain_mismatch():
            return await upstream.prepare(rendered, judge)

    async def is_up(self, write: CallTable, scope: Scope) -> bool:
        """Test the system with a call that cannot change anything. The write's values are not needed for that."""
        if write.tool:
            return await self.mcp_upstream().is_up(self._tool_request(write, scope["place"]))
        method, _, path = (write.request or "").partition(" ")
        return await self._http_upstream().is_up(DeclaredRequest(method, path, {}, b""))

    def resolve_next_page_link(self, link: str, call: CallTable, scope: Scope) -> str:
        """Resolve a link to the next page, without leaving the system's URL.

        Its host is ignored, because a server behind a proxy often reports a wrong one. If its path is elsewhere, as
        with GitHub's `/repositories/ID`, its query is applied to the declared path.
        """
        base = self._base_url.rstrip("/")
        declared = build_request(call, self.system, scope).target
        prefix, target = urlsplit(base).path, path_and_query(urljoin(base + declared, link))
        if target.startswith((f"{prefix}/", f"{prefix}?")) and "/../" not in target:
            return target.removeprefix(prefix)
        if query := target.partition("?")[2]:
            return f"{declared.partition('?')[0]}?{query}"
        raise UnusableLookup(FailureClass.TRANSIENT, "next_page_outside_url")

    async def tools(self) -> list[Tool]:
        """Return the server's current tools."""
        return await self.mcp_upstream().tools()

    async def check_tools(self, calls: list[CallTable], place: str, arguments: Any = None) -> None:
        """Compare these calls' tools with their recorded schemas. `arguments` are the agent's."""
        requests = [
            self._tool_request(call, place, arguments if call.arguments == "${args}" else None) for call in calls
        ]
        with self._explain_mismatch():
            await self.mcp_upstream().check_tools(requests)

    def accepts(self, call: CallTable, place: str, tool: Tool) -> bool:
        """Whether a call that Remit composes could be made with this listed tool."""
        return self.mcp_upstream().accepts(self._tool_request(call, place), tool)

    def sign_in(self) -> StoredSignIn | None:
        """Return the operator's sign-in, if the system uses one."""
        from adapters.upstream.sign_ins import StoredSignIn

        if self.system.sign_in is None:
            return None
        if self._runtime.home is None:
            raise BadValue(SIGN_IN_NEEDED, f"systems.{self.name}.sign_in works only for an intent of a home")
        account = render_text(self.system.sign_in, self._scope)
        return StoredSignIn(self._runtime.home, account, self._url, self.network, _hide_in_logs, self._fixed_headers)

    def _fixed_headers(self) -> dict[str, str]:
        headers = render_headers(self.system.headers, self._scope)
        return {name: value for name, value in headers.items() if name.lower() != "authorization"}

    def mcp_upstream(self) -> McpUpstream:
        """Return the system as an MCP server. It is not started yet."""
        if self._mcp is None:
            from adapters.upstream.mcp_client import ROOTS_WAIT_S, McpServerConnection
            from adapters.upstream.mcp_upstream import McpUpstream

            connection = McpServerConnection(
                name=self.name,
                command=[render_text(word, self._scope) for word in self.system.command or ()],
                env={name: render_text(value, self._scope) for name, value in self.system.env.items()},
                env_files={name: render_text(text, self._scope) for name, text in self.system.env_files.items()},
                launcher=hide_home.launcher(str(home))
                if self.system.hide_home and (home := self._runtime.home)
                else (),
                directory=self._runtime.directory,
                search_path=self._search_path(),
                roots=[self._root(each) for each in self.system.roots],
                roots_wait_s=ROOTS_WAIT_S if self.system.wait_for_roots else 0,
                url=with_query(
                    self._url, {name: render_text(each, self._scope) for name, each in self.system.query.items()}
                ),
                credentials=self._credentials(),
                network=self.network,
                secrets=list(self._scope["secrets"].values()),
                on_restart=self._record_restart,
            )
            self._mcp = McpUpstream(connection)
        return self._mcp

    def _record_restart(self) -> None:
        from server.intents.declared.restarts import record_restart  # most workers never need it

        if self._runtime.history is not None:
            record_restart(self._runtime.history, self._intent)

    def _search_path(self) -> list[str]:
        """An isolated service must not run programs from folders that the person can change."""
        from server.configuration.isolation import isolated_home

        folders = self.system.search_path
        return [] if folders and self._runtime.home and isolated_home(self._runtime.home) else folders

    def _root(self, template: str) -> Path:
        return Path(self._runtime.directory or "", os.path.expanduser(render_text(template, self._scope))).absolute()

    async def aclose(self) -> None:
        for upstream in (self._http, self._mcp):
            if upstream is not None:
                await upstream.aclose()

    @property
    def _base_url(self) -> str:
        """An API's URL without the query, which belongs to its credentials."""
        return self._url.partition("?")[0]

    def _check_url(self) -> None:
        try:
            if self.system.url:
                key = f"systems.{self.name}.url"
                check_url(key, self._url, plain_http=self.system.plain_http, allow_query=True)
        except InvalidDeclaration as error:
            raise BadValue("url_not_configured", f"{error.key} {error.problem}. {error.fix}") from None

    def _render(
        self, call: CallTable, scope: Scope, reviewed_schema: Mapping[str, Any] | None = None, **tool_options: Any
    ) -> tuple[Upstream[Any], Any]:
        """Choose the kind of upstream, and render the call for it."""
        if call.tool:
            arguments = render_templates(call.arguments, scope)
            request = self._tool_request(call, scope["place"], arguments, reviewed_schema)
            return self.mcp_upstream(), replace(request, **tool_options)
        if self.system.json_members and isinstance(call.json_body, dict):
            call = call.model_copy(update={"json_body": call.json_body | self.system.json_members})
            scope = {**scope, "secrets": self._scope["secrets"]}
        return self._http_upstream(), build_request(call, self.system, scope)

    def _tool_request(
        self, call: CallTable, place: str, arguments: Any = None, reviewed_schema: Mapping[str, Any] | None = None
    ) -> ToolRequest:
        def expected_digest(current: str) -> str:
            return call.schema_digest or self._first_seen_tool_digest(f"{place}/{self.name}/{call.tool}", current)

        request = ToolRequest(tool=call.tool or "", arguments=arguments or {}, expected_digest=expected_digest)
        reviewed = call.reviewed_schema if isinstance(call, ToolStepTable) else reviewed_schema
        if reviewed is not None and arguments is not None and call.arguments == "${args}":
            return replace(request, fits=partial(fits_both_schemas, reviewed, arguments))
        if self._runtime.reviewed is None:
            return request
        return replace(request, updates=CallUpdates(self._runtime.reviewed, call, arguments))

    @contextmanager
    def _explain_mismatch(self) -> Iterator[None]:
        try:
            yield
        except ToolMismatch as error:
            fix = f'. Review it, then set schema = "{error.digest}" next to the tool in intent "{self._intent}".'
            raise BadValue(error.code, error.reason + (fix if error.digest else "")) from None

    def _first_seen_tool_digest(self, tool: str, current: str) -> str:
        if self._runtime.history is None:
            return self._digests.setdefault(tool, current)
        return history.store_once(self._runtime.history / self._intent / f"{text_digest(tool)}.schema", current)

    def _http_upstream(self) -> Upstream[DeclaredRequest]:
        if self._http is None:
            from adapters.upstream.http_upstream import HttpUpstream

            sender = self._runtime.exchange(self.name) if self._runtime.exchange else self._http_exchange()
            self._http = HttpUpstream(sender, self._base_url)
        return self._http

    def _http_exchange(self) -> RequestSender:
        from adapters.upstream.http_upstream import HttpExchange

        credentials = self._credentials()
        return HttpExchange(
            self._base_url,
            credentials,
            self.network,
            plain_http=self.system.plain_http,
            query=credentials.query,
            is_token_refused=credentials.is_token_refused,
        )

    def _credentials(self) -> SystemCredentials:
        from server.intents.declared.http_client import SystemCredentials

        return SystemCredentials(self.system, self._scope, self.network, self.sign_in())


def _hide_in_logs(secrets: list[str]) -> None:
    from server.observability.logs import hide_in_logs

    hide_in_logs(list(map(ConfigSecret, secrets)))


class SystemConnections:
    """The intent's client. The API replaces it when one of the intent's secrets changes."""

    def __init__(self, declaration: Declaration, runtime: IntentRuntime, settings: BaseModel | None) -> None:
        self._declaration, self._runtime, self._settings = declaration, runtime, settings
        self._connections: dict[tuple[str, object], SystemConnection] = {}

    def __getitem__(self, name: str) -> SystemConnection:
        key = name, self._runtime.network()  # the proxy's password can rotate too
        if key not in self._connections:
            self._connections[key] = SystemConnection(name, self._declaration, self._settings, self._runtime)
        return self._connections[key]

    def sign_ins(self) -> list[StoredSignIn]:
        names = (name for name, system in self._declaration.systems.items() if system.sign_in)
        return [stored for name in names if (stored := self[name].sign_in())]

    async def aclose(self) -> None:
        await asyncio.gather(*(connection.aclose() for connection in self._connections.values()))
