"""The port for sending webhooks."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from execution.core.quiescence import Bounds
from execution.core.request import Prepared


@dataclass(frozen=True, slots=True, kw_only=True)
class WebhookEvent:
    """One notification. `event_id` is the same on every attempt. `at` is RFC 3339 in UTC, or empty if unknown."""

    event_id: str
    kind: str
    data: Mapping[str, str | int | None]
    at: str = ""
    links: tuple[tuple[str, str], ...] = ()
    """Labels and URLs that Remit itself wrote."""


class Webhook(Protocol):
    """One receiver. A delivery cannot be looked up, so there is no `observe`."""

    @property
    def bounds(self) -> Bounds: ...

    def send(self, event: WebhookEvent) -> Prepared: ...
