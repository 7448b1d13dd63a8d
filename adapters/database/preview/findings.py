"""Collects what the preview of a listed, counted or batched change has found, each with its kind of risk."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from remit import Finding, Preview, RiskKind


class Findings:
    """Keeps each text once, in the order of discovery. A plan's guard compares the warning that they form."""

    def __init__(self, found: Iterable[Finding] = ()) -> None:
        self._by_text: dict[str, Finding] = {}
        self.extend(found)

    def __iter__(self) -> Iterator[Finding]:
        return iter(self._by_text.values())

    def add(self, kind: RiskKind, *texts: str, count: int = 0) -> None:
        """Add a finding for each text that is not empty."""
        self.extend(Finding(kind, text, count) for text in texts if text)

    def extend(self, found: Iterable[Finding]) -> None:
        """Add what was found elsewhere."""
        for finding in found:
            self._by_text.setdefault(finding.text, finding)

    @property
    def undo_limits(self) -> str:
        """The sentences on what an undo may fail to restore."""
        return " ".join(each.text for each in self if each.kind is RiskKind.UNDO_MAY_FAIL)


def with_finding(preview: Preview, finding: Finding, *, is_first: bool = False) -> Preview:
    """Return the preview with one more finding. Its warning is filled again."""
    findings = (finding, *preview.findings) if is_first else (*preview.findings, finding)
    return replace(preview, findings=findings, warning="")
