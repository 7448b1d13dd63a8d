"""Carries the verdicts of a review's lookups from the worker that made them to the console, as JSON."""

import json
from dataclasses import replace
from typing import Final

from execution.views.review_case import ReviewCase

_FIELDS: Final = ("step", "asked_at_ms", "query", "verdict", "code", "difference", "rollback", "outcome")


def encode_verdicts(case: ReviewCase) -> str:
    """Return the result to store."""
    return json.dumps({"records": [{name: getattr(record, name) for name in _FIELDS} for record in case.records]})


def with_verdicts(case: ReviewCase, result: str) -> ReviewCase | None:
    """Return the case with a worker's verdicts, or None if the saga has gained a step meanwhile."""
    verdicts = json.loads(result)["records"]
    if [each["step"] for each in verdicts] != [record.step for record in case.records]:
        return None
    records = []
    for record, verdict in zip(case.records, verdicts, strict=True):
        verdict["difference"] = tuple(verdict["difference"])
        records.append(replace(record, **verdict))
    return replace(case, records=tuple(records))
