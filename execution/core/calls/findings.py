"""The risks that a connector's preview has found, each with its kind."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from execution.core.calls.risk_kinds import MUST_BE_SEEN, OF_FINDINGS, OF_PREVIEW_WARNINGS, RiskKind
from execution.core.events import canonical

_KINDS: Final = {kind.value: kind for kind in OF_FINDINGS}


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that a preview has found, and that its list of changes cannot show.

    Args:
        kind: Decides how serious it is, and whether a rule or a list may approve the call. `RiskKind.WARNING` is the
            general one, and `RiskKind.POSSIBLE_LOSS` is for data that may be lost for good.
        text: Whole sentences. Agents are told them, so they must not quote the system's content.
        count: How many objects it concerns, or 0 if that is not known. A plan adds up the counts of each kind.
    """

    kind: RiskKind
    text: str
    count: int = 0

    @property
    def is_warning(self) -> bool:
        """Whether its text is part of the preview's `warning`, so that no rule approves."""
        return self.kind in OF_PREVIEW_WARNINGS


def findings_to_json(findings: Iterable[Finding]) -> str:
    """Return the text that is stored and signed."""
    return canonical([[each.kind.value, each.text, each.count] for each in findings])


def findings_from_json(text: str | None) -> list[Finding]:
    """Parse stored findings. One that cannot be read is left out, because the stored warning has its text too."""
    try:
        stored = json.loads(text or "[]")
    except ValueError:  # a mask has cut through the JSON
        return []
    return [Finding(_KINDS[code], text, count) for code, text, count in stored if code in _KINDS]


def texts_to_be_seen(findings_json: str | None) -> set[str]:
    """Return the texts of the stored findings that a person must have read before the write."""
    return {each.text for each in findings_from_json(findings_json) if each.kind in MUST_BE_SEEN}


def warning_without(warning: str, findings: Iterable[Finding]) -> str:
    """Return the part of a preview's warning that has no kind."""
    texts = [each.text for each in findings if each.is_warning]
    for text in sorted(texts, key=len, reverse=True):  # one text may contain another
        warning = warning.replace(text, "")
    return warning.strip()
