"""Reads stored texts and compares them, for approvers and operators."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.core.reviews.verdicts import only_page_differs
from execution.store.commands import artifacts
from execution.store.connection import Connection
from execution.store.writer import Store
from execution.text.diffs.line_diff import (
    BLANK_LINES_MIN,
    BLANK_RUN_MIN,
    CHARS_MAX,
    CONTINUED,
    EQUAL_PAIRS_MAX,
    LINE_CHARS_MAX,
    LINES_MAX,
    PAIRS_MAX,
    collapse_whitespace,
    truncate_diff,
    unified_diff,
)

__all__ = [
    "BLANK_LINES_MIN",
    "BLANK_RUN_MIN",
    "CHARS_MAX",
    "CONTINUED",
    "EQUAL_PAIRS_MAX",
    "GONE",
    "LINES_MAX",
    "LINE_CHARS_MAX",
    "PAIRS_MAX",
    "FieldComparison",
    "collapse_whitespace",
    "edited_fields",
    "load_comparisons",
    "read_text",
    "truncate_diff",
    "unified_diff",
]

GONE: Final = "(content not stored, erased or archived)"


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldComparison:
    """A three-way diff of one field: from the approved text to the live one (`changed`) and to ours (`ours`)."""

    field: str
    changed: Sequence[str]
    ours: Sequence[str]


def edited_fields(facts: Mapping[str, Any]) -> Sequence[Mapping[str, str]]:
    """Return the fields to compare. If only the public page differs, the only edit is Remit's own."""
    return () if only_page_differs(facts) else facts.get("three_way") or ()


async def load_comparisons(store: Store, facts: Mapping[str, Any], *, whole: bool) -> tuple[FieldComparison, ...]:
    """The texts that a review names, read and compared."""
    found = []
    for each in edited_fields(facts):
        baseline, live, ours = [await read_text(store, each.get(side)) for side in ("baseline", "live", "ours")]
        found.append(
            FieldComparison(
                field=each["field"],
                changed=unified_diff(baseline, live, ("approved", "live now"), whole=whole),
                ours=unified_diff(baseline, ours, ("approved", "proposed"), whole=whole),
            )
        )
    return tuple(found)


async def read_text(store: Store, ref: str | None) -> str:
    """Return a stored text, or a placeholder if it is gone."""
    return await store.read(lambda conn: stored_text(conn, ref))


def stored_text(conn: Connection, ref: str | None) -> str:
    """Like `read_text`, in a snapshot that is already open."""
    if ref is None:
        return GONE
    found = artifacts.get(conn, ref.rpartition("/")[2])
    return GONE if found is None or found.content is None else found.content.decode("utf-8", "replace")
