"""A safer default that an existing home cannot get by itself. `server.setup.pending_defaults` collects them."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingDefault:
    """Something that a new home would not expose.

    Attributes:
        headline: One sentence on what is exposed.
        step: What the person does about it. Text in backticks is shown as code.
    """

    headline: str
    step: str
