"""Shortens the rows that a database reports after a write.

What remains has the same path as in the complete result, because an agent copies such paths into a plan's `use`.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

_ROWS: Final = "first_rows"
_COUNTS: Final = ("inserted", "updated", "deleted")
_SAMPLE_ROWS: Final = 3
_OMITTED_VALUES: Final = "Omitted values equal the previous row's."
_OMITTED_ROWS: Final = "detail=detailed lists more rows."


def with_brief_rows(line: Mapping[str, Any]) -> dict[str, Any]:
    """Return the status with each write's counts once, and its rows without repetition."""
    results = line.get("untrusted", {}).get("results", {})
    writes = {name: each for name, each in results.items() if _lists_rows(each)}
    if not writes:
        return dict(line)
    brief = {name: each | {"output": _brief_output(each)} for name, each in writes.items()}
    shortened = {**line, "untrusted": line["untrusted"] | {"results": results | brief}}
    notes = (note for name in writes for note in _notes(writes[name]["output"][_ROWS], brief[name]["output"][_ROWS]))
    if added := " ".join(dict.fromkeys(notes)):
        shortened["note"] = f"{line.get('note', '')} {added}".strip()
    return shortened


def _notes(whole: Sequence[dict[str, Any]], brief: Sequence[dict[str, Any]]) -> Iterator[str]:
    if any(len(row["values"]) > len(short["values"]) for row, short in zip(whole, brief, strict=False)):
        yield _OMITTED_VALUES
    if len(whole) > len(brief):
        yield _OMITTED_ROWS


def _lists_rows(result: object) -> bool:
    """Another connector can use the same name for something else."""
    match result:
        case {"inserted": int(), "updated": int(), "deleted": int(), "output": {"first_rows": [*rows]}}:
            return all(isinstance(row, dict) and isinstance(row.get("values"), dict) for row in rows)
        case _:
            return False


def _brief_output(result: Mapping[str, Any]) -> dict[str, Any]:
    output = {name: value for name, value in result["output"].items() if name not in _COUNTS}
    rows = _worth_listing(output[_ROWS], sum(result[name] for name in _COUNTS))
    return output | {_ROWS: [*rows[:1], *(_difference(*pair) for pair in pairwise(rows))]}


def _worth_listing(rows: Sequence[dict[str, Any]], count: int) -> Sequence[dict[str, Any]]:
    """Rows that are only a sample serve as examples, except that new rows have keys which the agent needs."""
    if count <= len(rows) or any(row.get("action") == "insert" for row in rows[_SAMPLE_ROWS:]):
        return rows
    return rows[:_SAMPLE_ROWS]


def _difference(previous: dict[str, Any], row: dict[str, Any]) -> dict[str, Any]:
    """A row with another table, action or set of columns stays whole."""
    before = previous["values"]
    values = row["values"]
    if previous | {"values": before.keys()} != row | {"values": values.keys()}:
        return row
    # In Python, 1 equals True and 1.0.
    return {"values": {name: value for name, value in values.items() if repr(value) != repr(before[name])}}
