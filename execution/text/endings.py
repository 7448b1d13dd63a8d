"""How each way of stopping a command is worded."""

from __future__ import annotations

from typing import Final, NamedTuple


class EndingWords(NamedTuple):
    """An ending as a badge, and as the clause that says what happened. `advice` follows it in a status."""

    badge: str
    clause: str
    advice: str = ""

    @property
    def sentence(self) -> str:
        """The clause as a sentence of its own."""
        return f"{self.clause[0].upper()}{self.clause[1:]}."


ENDINGS: Final = {
    "rejected": EndingWords("rejected", "an approver rejected it"),
    "approval_expired": EndingWords(
        "expired", "nobody approved it in time", "If it is still wanted, it can be proposed again."
    ),
    "cancelled": EndingWords("cancelled", "it was cancelled"),
    "superseded": EndingWords("replaced", "a later version was proposed in its place"),
    "withdrawn": EndingWords("withdrawn", "its withdrawal was requested"),
    "withdrawn_by_agent": EndingWords("withdrawn", "the agent withdrew it"),
    "revoked": EndingWords("revoked", "its authorization was revoked"),
    "abandoned": EndingWords("", "an administrator abandoned it"),
}
"""By `Command.ending`, or the code of an agent's withdrawal. Without a badge, a page shows the command's state."""


def ending_sentences(*endings: str) -> dict[str, str]:
    """Return the sentences of these endings."""
    return {ending: ENDINGS[ending].sentence for ending in endings}
