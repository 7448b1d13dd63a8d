"""Check results that may change after the approval, as long as they gain no risk that the approver did not see.

A pull request's checks are an example: a pending one may pass, but a new failure needs a new approval.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.readings import Reading

NEW_RISK: Final = "new_risk"
"""The code with which such a write is not prepared, and the reason with which its approval is voided."""
_DIGEST_CHARS: Final = 16


def with_risks(preview: PreviewData, risks: Iterable[str]) -> PreviewData:
    """Return a result of which only these risks are compared. Its warning must describe them."""
    return replace(preview, risk_digests=" ".join(sorted(map(_digest, risks))))


def has_risk(preview: PreviewData, risk: str) -> bool:
    return _digest(risk) in _risks_of(preview)


def adds_risk(shown: PreviewData, found: PreviewData) -> bool:
    """Two risks can have the same name, so their number counts too."""
    return found.risk_digests is None or not _risks_of(found) <= _risks_of(shown)


def _risks_of(preview: PreviewData) -> Counter[str]:
    return Counter((preview.risk_digests or "").split())


def _digest(risk: str) -> str:
    return Reading.of(risk).digest[-_DIGEST_CHARS:]
