"""Read operations: how an intent lets agents fetch data from its system without holding a credential."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.ports import Ports

DEFAULT_SCOPE: Final = "default"
"""The scope that a new decision grants unless the operator turns reads off."""
UNPUBLISHED_SCOPE: Final = "unpublished"
"""Adds what the public cannot see, such as drafts. An operator must ask for it."""
PARTS_SCOPE: Final = "parts"
"""Adds a site's patterns, templates, menus, widgets and terms. An edit needs a read, so it also allows editing them."""
RESULT_BYTES_MAX: Final = 1_048_576
BASE_VERSION: Final = "base_version"
AS_PRINTED: Final = "as_printed"
"""A key in the read of a post. An agent gets its members in place of the stored values, which an edit starts from."""


class ReadFailed(Exception):
    """A read that has no result. `detail` is shown to the agent as advice, so it must not quote the system."""

    def __init__(self, code: str, detail: str = "", *, retryable: bool = False, retry_after_s: float | None = None):
        super().__init__(code)
        self.code = code
        self.detail = detail
        self.retryable = retryable
        self.retry_after_s = retry_after_s


@dataclass(frozen=True, slots=True)
class ReadCaller:
    """The agent that asked for a read, and when."""

    tenant: str
    principal: str
    at_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadRequest:
    """One read, as a worker runs it. `scopes` are those of the operation that the caller's token grants."""

    place: str
    arguments: Mapping[str, Any]
    scopes: frozenset[str]
    caller: ReadCaller | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadOperation:
    """A request that changes nothing in an external system. Its name is unique among the intents of one grant.

    run: runs in a worker and returns a JSON object. It raises ReadFailed or Unprepared.
    system: the name under which the system is frozen.
    paced_as: gives the name of a place's throttle; by default `SYSTEM/PLACE`.
    scope: the token needs the read resource `GRANT/PLACE/SCOPE`.
    optional_scopes: further scopes that widen the result if the token has them.
    secrets: gives a place's credentials, which are removed from the result.
    connector_name: what its connector calls it, if `name` differs because a write has that name too.
    site_freezes: further scopes that stop it. The catalog fills them in.
    """

    name: str
    system: str
    run: Callable[[Ports, ReadRequest], Awaitable[Mapping[str, Any]]]
    paced_as: Callable[[str], str] | None = None
    scope: str = DEFAULT_SCOPE
    optional_scopes: tuple[str, ...] = ()
    secrets: Callable[[str], Collection[str]] | None = None
    timeout_s: float = 20.0
    connector_name: str = ""
    site_freezes: tuple[str, ...] = ()

    def throttle(self, place: str) -> str:
        """Return the name of the throttle that the read shares with writes."""
        return self.paced_as(place) if self.paced_as else f"{self.system}/{place}"
