"""Decides whether the facts of a connector's preview are within the limits of an approval rule.

The limits are closed: a fact that they do not name must be absent or empty. Otherwise a rule on one fact would
allow every change that another fact describes, including a fact that a later version of the connector adds.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from execution.core.calls.check_fields import PreviewData


@dataclass(frozen=True, slots=True, kw_only=True)
class FactLimit:
    """What one fact may be.

    Attributes:
        name: The fact's name.
        values: The allowed texts. Every member of a list must be one of them.
        ranges: The lowest and highest number of each allowed range.
        may_be_empty: The fact may also be absent or empty.
        is_free: The fact may have any value, or none.
    """

    name: str
    values: Sequence[str] = ()
    ranges: Sequence[Sequence[int]] = ()
    may_be_empty: bool = False
    is_free: bool = False

    def signed(self) -> dict[str, Any]:
        """Return it as it is signed, without unused fields."""
        return {name: value for name, value in asdict(self).items() if value}

    def allows(self, fact: object) -> bool:
        """Whether the fact is within this limit. None stands for an absent fact."""
        if self.is_free:
            return True
        if is_empty(fact):
            return self.may_be_empty
        if isinstance(fact, int):
            return any(low <= fact <= high for low, high in self.ranges)
        members = fact if isinstance(fact, list) else [fact]
        return all(member in self.values for member in members)


def is_empty(fact: object) -> bool:
    """Whether a fact is absent, an empty text or an empty list. Zero is a value."""
    return fact in (None, "", [])


def parse_limits(signed: Sequence[Mapping[str, Any]]) -> list[FactLimit]:
    """Parse signed limits. Raises TypeError for one that this release could not enforce."""
    return [FactLimit(**each) for each in signed]


def preview_facts(subject: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the facts in an approval's subject, or None if it has no preview of a connector with valid facts."""
    preview = _preview(subject)
    if preview is None:
        return None
    try:
        facts: Mapping[str, Any] = json.loads(preview.facts_json or "")
    except ValueError:  # masking a secret can break the JSON
        return None
    return facts


def fact_mismatch(limits: Sequence[FactLimit], subject: Mapping[str, Any]) -> str | None:
    """Return why the subject's facts are outside the limits, or None. The reason has no value, as agents read it."""
    facts = preview_facts(subject)
    if facts is None:
        return "the call has no preview with valid facts"
    named = {limit.name for limit in limits}
    unnamed = [FactLimit(name=name, may_be_empty=True) for name in facts if name not in named]
    for limit in (*limits, *unnamed):
        if not limit.allows(facts.get(limit.name)):
            return f"it does not cover this value of {limit.name}"
    return None


def _preview(subject: Mapping[str, Any]) -> PreviewData | None:
    previews = (PreviewData.of(result["data"]) for result in subject.get("facts", {}).values())
    return next((each for each in previews if each.facts_json is not None), None)
