"""The interface of an upstream, and the calls that it takes."""

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final, Protocol
from urllib.parse import urlencode

from _remit.error_codes import ErrorCode
from adapters.http.responses import NoReply, Reply
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import FailureClass, Lost, Refused, Unprepared, WriteOutcome
from execution.core.request import Prepared

if TYPE_CHECKING:
    from adapters.upstream.tool_updates import ToolUpdates

SIGN_IN_NEEDED: Final = ErrorCode.SIGN_IN_NOT_CONFIGURED
SCHEMA_CHANGED: Final = ErrorCode.TOOL_SCHEMA_CHANGED
SCOPE_NEEDED: Final = ErrorCode.SCOPE_NOT_CONFIGURED
METHOD_KEEPING_REDIRECTS: Final = (307, 308)
READ_S: Final = 10.0
Classifier = Callable[[CallResponse], WriteOutcome]


class Upstream[Call](Protocol):
    """One external system. Its methods raise Unprepared if they get no response, and none of them sends a write."""

    async def read(self, call: Call) -> CallResponse:
        """Make a call that changes nothing. It may be repeated."""

    async def prepare(self, call: Call, classify: Classifier) -> Prepared:
        """Build a write. The engine sends it at most once, and `classify` decides what its response proves."""

    async def is_up(self, call: Call) -> bool:
        """Test whether the system could take this write now."""

    async def aclose(self) -> None: ...


@dataclass(frozen=True)
class DeclaredRequest:
    """A request without credentials. `target` is its path and query, relative to the system's URL.

    for_agent: an agent's read, which follows redirects within that URL.
    timeout_s: how long a read waits for its response.
    """

    method: str
    target: str
    headers: Mapping[str, str]
    body: bytes
    for_agent: bool = False
    timeout_s: float = READ_S


@dataclass(frozen=True, kw_only=True)
class ToolRequest:
    """A call of an MCP tool.

    expected_digest: given the digest of the tool's current schemas, returns the one that an operator reviewed.
    fits: given the input schema of a tool whose digest differs, says whether the call may be made anyway.
    read_only: the server must still say that the tool changes nothing.
    for_agent: an agent's read, which may rely on an older list of tools.
    timeout_s: how long a read waits for its response or for progress.
    patient: a write may outlast its deadline. Progress then extends the wait, and a late response is kept.
    updates: judges a changed tool in place of `fits`, for a call that also depends on its output.
    """

    tool: str
    arguments: dict[str, Any] = field(default_factory=dict)
    expected_digest: Callable[[str], str] = str
    fits: Callable[[Mapping[str, Any]], bool] = lambda schema: False
    read_only: bool = False
    for_agent: bool = False
    timeout_s: float = READ_S
    patient: bool = False
    updates: ToolUpdates | None = None


class ToolMismatch(Unprepared):
    """The server's tool is not the one that the call was written for. `digest` is that of its changed schemas."""

    def __init__(self, code: str, reason: str, digest: str = "") -> None:
        super().__init__(FailureClass.PERMANENT, code)
        self.reason, self.digest = reason, digest


class Credentials(Protocol):
    """The headers that every request to a system carries."""

    async def headers(self) -> dict[str, str]:
        """Raises Unprepared if no access token can be fetched."""

    def note_status(self, status: int | None) -> None:
        """Discard an access token that the system no longer accepts."""


class RequestSender(Protocol):
    """Sends requests to one system. The declared bounds replace those of the prepared write."""

    async def read(self, request: DeclaredRequest) -> Reply | NoReply: ...

    async def write(self, request: DeclaredRequest, judge: Callable[[Reply], WriteOutcome]) -> Prepared: ...

    async def aclose(self) -> None: ...


def explain_redirect(outcome: WriteOutcome, reply: Reply) -> WriteOutcome:
    """Name the new location in the outcome of a redirected write."""
    if isinstance(outcome, Refused | Lost) and (location := redirect_location(reply)):
        return replace(outcome, message=f"The request was redirected to {location}. Remit does not send it there.")
    return outcome


def redirect_location(reply: Reply) -> str:
    """Return where a response redirects to, if anywhere. The query is left out, because it can hold a credential."""
    return reply.headers.get("location", "").partition("?")[0] if 300 <= reply.status < 400 else ""


def with_query(url: str, parameters: Mapping[str, str]) -> str:
    """Add parameters to a URL that may already have some."""
    return f"{url}{'&' if '?' in url else '?'}{urlencode(parameters)}" if parameters else url


def text_digest(text: str) -> str:
    """Return the SHA-256 of a text, in hex."""
    return hashlib.sha256(text.encode()).hexdigest()
