"""The HTTP client for a WordPress site: it finds the REST API and removes stray output from responses.

Callers always use `/wp-json/...` paths. A site with plain permalinks serves the same routes as `?rest_route=...`, so a
read that does not reach the API tries the other entry points, and the one that responds is remembered. A write is sent
once, to the entry point found by the lookup that precedes every write. Its digest covers the `/wp-json` form, so an
approval stays valid on every worker and after a change of the permalink setting.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Final
from urllib.parse import urlencode

from adapters.http.responses import NoReply, Reply
from adapters.http.system import HttpSystem
from adapters.http.writes import ONLY, HttpWrite, Judge, PlannedRequest, WriteConnection
from adapters.wordpress.host_responses import blocks_method, host_obstacle, host_refusal
from adapters.wordpress.method_override import DELETE_FORMS, DeleteForm, DeleteMethod
from adapters.wordpress.noise import strip_php_output
from adapters.wordpress.read_cache import ReadCache
from adapters.wordpress.responses import classify_batch
from execution.core.events import canonical
from execution.core.host_obstacles import FIREWALL, METHOD_BLOCKED
from execution.core.outcomes import FailureClass, Refused, WriteOutcome
from execution.core.read_scope import forget_read_objects

PRETTY: Final = "/wp-json"
ENTRY_POINTS: Final = (PRETTY, "/index.php?rest_route=", "/?rest_route=")
"""`index.php` comes before `/` because nginx refuses DELETE on a directory."""
REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
_NOT_ROUTED: Final = REDIRECTS | {200, 404}
"""Without rewrite rules, `/wp-json` is a redirect, the home page or a 404 page."""


@dataclass(frozen=True, slots=True)
class _Deletion:
    """A deletion in one of its forms. All have the digest of the plain DELETE, so every worker computes the same."""

    request: PlannedRequest
    form: DeleteForm
    digest: str


@dataclass(frozen=True, slots=True)
class _Unbatched:
    """The last request of a batch, sent alone. It has the batch's digest, so the batch's approval covers it."""

    request: PlannedRequest
    digest: str


class WordPressHttp(HttpSystem):
    """An `HttpSystem` whose `entry_point` is where the REST API last responded."""

    entry_point: str = PRETTY
    _blocks_batches: bool = False

    @cached_property
    def cache(self) -> ReadCache:
        """What all readers of this site remember."""
        return ReadCache()

    @cached_property
    def _delete_method(self) -> DeleteMethod:
        return DeleteMethod()

    async def get(self, path: str, params: Mapping[str, str] | None = None) -> Reply | NoReply:
        """Read a REST route. If no entry point returns JSON, return the first response."""
        if not path.startswith(PRETTY + "/"):
            return await super().get(path, params)
        path += f"?{urlencode(params)}" if params else ""
        replies = []
        for entry_point in dict.fromkeys((self.entry_point, *ENTRY_POINTS)):
            reply = await super().get(_path_via_entry_point(entry_point, path))
            if isinstance(reply, Reply) and (cleaned := strip_php_output(reply)) is not None:
                self.entry_point = entry_point
                return cleaned
            if isinstance(reply, NoReply) or reply.status not in _NOT_ROUTED or host_obstacle(reply):
                return reply
            replies.append(reply)
        return replies[0]

    def write(
        self,
        method: str,
        path: str,
        body: bytes,
        *,
        judge: Judge,
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
        write_s: float | None = None,
    ) -> HttpWrite:
        """Prepare a write. `judge` gets only the responses that are not recognized as the host's."""
        request_text = body if content_type == "application/json" else path.encode()
        judge = partial(_classify_response, judge, request_text)
        planned = self.plan(method, path, body, content_type=content_type, headers=headers)
        if method == "DELETE":
            form = self._delete_method.form
            request = self.plan(form.method, form.path_for(path), body, headers={**(headers or {}), **form.headers})
            planned = _Deletion(request, form, planned.digest)
            judge = partial(self._classify_deletion, judge, form)
        return HttpWrite(self, self.bounds, {ONLY: planned}, judge, write_s=write_s)

    def write_after_revision(self, route: str, fields: Mapping[str, object], judge: Judge) -> HttpWrite:
        """Prepare a batch that saves a post unchanged, which keeps its text as a revision, and then updates it.

        Firewalls often exempt the routes of posts but not that of batches. Once a batch has been refused, the next
        attempt sends only the update.
        """
        saves = [{"method": "POST", "path": route, "body": each} for each in ({}, fields)]
        body = canonical({"requests": saves}).encode()
        planned = self.plan("POST", f"{PRETTY}/batch/v1", body)
        if self._blocks_batches:
            planned = _Unbatched(self.plan("POST", PRETTY + route, canonical(fields).encode()), planned.digest)
            return HttpWrite(self, self.bounds, {ONLY: planned}, partial(_classify_response, judge, body))
        return HttpWrite(self, self.bounds, {ONLY: planned}, partial(self._classify_batch, judge, body))

    def _classify_batch(self, judge: Judge, body: bytes, reply: Reply) -> WriteOutcome:
        is_disabled_by_plugin = reply.status in (403, 404) and not host_obstacle(reply)
        if blocks_method(reply) or is_disabled_by_plugin:
            self._blocks_batches = True
            return Refused(failure=FailureClass.TRANSIENT, code=FIREWALL)
        return _classify_response(partial(classify_batch, judge), body, reply)

    def _classify_deletion(self, judge: Judge, form: DeleteForm, reply: Reply) -> WriteOutcome:
        """The next form is a new attempt, with its own lookup and fence."""
        if not blocks_method(reply):
            self._delete_method.record_response()
            return judge(reply)
        self._delete_method.record_blocked(form)
        if form == DELETE_FORMS[-1]:
            return Refused(failure=FailureClass.PERMANENT, code=FIREWALL)
        return Refused(failure=FailureClass.TRANSIENT, code=METHOD_BLOCKED)

    async def exchange(
        self,
        planned: PlannedRequest,
        connection: WriteConnection,
        written: Callable[[], None],
        deadline_s: float,
        write_s: float,
    ) -> Reply | NoReply:
        forget_read_objects()
        request = planned.request if isinstance(planned, _Deletion | _Unbatched) else planned
        reply = await super().exchange(request, connection, written, deadline_s, write_s)
        if isinstance(reply, Reply):
            reply = strip_php_output(reply) or reply
        elif isinstance(planned, _Deletion):
            self._delete_method.record_silence(planned.form)
        if isinstance(reply, NoReply) or (reply.status >= 300 and not isinstance(planned, _Deletion)):
            self.cache.forget_all()  # something that Remit remembers may be the cause
        return reply

    def route(self, path: str) -> str:
        return _path_via_entry_point(self.entry_point, path)


def _classify_response(judge: Judge, request_text: bytes, reply: Reply) -> WriteOutcome:
    return host_refusal(reply, request_text) or judge(reply)


def _path_via_entry_point(entry_point: str, path: str) -> str:
    return path if entry_point == PRETTY else entry_point + path.removeprefix(PRETTY).replace("?", "&", 1)
