"""Decides from the signed previews whether a change is too large, or too final, for one approver."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.core.calls.changes import ChangeAction
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.signed_changes import signed_changes
from execution.policy.rule_facts import preview_facts

ALL_SYSTEMS: Final = "*"
REASON_FIELD: Final = "two_approvers_because"
"""In an approval's subject, why it needs two people. It has only counts, so it is never erased."""
ROWS_FACT: Final = "rows"


@dataclass(frozen=True, slots=True, kw_only=True)
class SizeLimit:
    """The most that one person may approve. None means no limit. With `irreversible`, only what can be undone.

    The limit of a site or system also counts the calls of its `site_intents`, which work on it.
    """

    rows: int | None = None
    deleted_rows: int | None = None
    irreversible: bool = False
    site_intents: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class CallSize:
    """What one call changes. Objects of any kind count as rows.

    undescribed: how many of `rows` have an effect that Remit cannot describe.
    is_uncounted: it may change more than `rows`. may_delete: those further changes may be deletions.
    """

    system: str
    rows: int = 0
    deleted: int = 0
    undescribed: int = 0
    is_uncounted: bool = False
    may_delete: bool = False
    is_final: bool = False


def measure_call(system: str, results: Mapping[str, Mapping[str, Any]], *, is_final: bool, is_undo: bool) -> CallSize:
    """Measure a call by the signed results of its checks. No undo can be undone, so that does not count against one."""
    data = [result["data"] for result in results.values()]
    listed, facts = signed_changes(data), preview_facts({"facts": results}) or {}
    rows = facts.get(ROWS_FACT)

    def count(*actions: ChangeAction) -> int:
        return sum(change.count for change in listed.changes if change.action in actions)

    is_unknown = any(change.action is ChangeAction.UNKNOWN and not change.name for change in listed.changes)
    has_warning = any(PreviewData.of(each).warning is not None for each in data)
    has_deletion = any(ChangeAction.DELETE in (fact if isinstance(fact, list) else [fact]) for fact in facts.values())
    return CallSize(
        system=system,
        rows=max(count(*ChangeAction), rows if isinstance(rows, int) else 0),
        deleted=count(ChangeAction.DELETE),
        undescribed=count(ChangeAction.UNKNOWN),
        is_uncounted=is_unknown or (has_warning and not listed.is_complete),
        may_delete=is_unknown or has_deletion,
        is_final=not is_undo and (is_final or any(change.irreversible for change in listed.changes)),
    )


def why_two_approvers(limits: Mapping[str, SizeLimit], calls: Sequence[CallSize], *, is_plan: bool) -> str | None:
    """Return a sentence on the first limit that the calls exceed together, or None."""
    for system, limit in sorted(limits.items()):
        counted = [call for call in calls if _applies(system, limit, call.system)]
        if excess := next(_excesses(limit, counted), None):
            where = "" if system == ALL_SYSTEMS else f"On {system}, "
            sentence = f"{where}{'this plan' if is_plan else 'this change'} {excess}."
            return sentence[0].upper() + sentence[1:]
    return None


def limited_deletions(limits: Mapping[str, SizeLimit], calls: Sequence[CallSize]) -> dict[str, int]:
    """Return how many rows the calls may delete on each system whose deletions have a limit."""
    deletions = Counter[str]()
    for call in calls:
        if any(each.deleted_rows is not None and _applies(name, each, call.system) for name, each in limits.items()):
            deletions[call.system] += call.deleted + call.undescribed
    return dict(+deletions)


def why_too_many_today(
    limits: Mapping[str, SizeLimit], own: Mapping[str, int], earlier: Sequence[Mapping[str, int]]
) -> str | None:
    """Return a sentence on the first limit that these deletions exceed with the agent's earlier ones, or None."""
    for system, limit in sorted(limits.items()):
        added = _total(system, limit, [own])
        total = added + _total(system, limit, earlier)
        if added and limit.deleted_rows is not None and total > limit.deleted_rows:
            where = "" if system == ALL_SYSTEMS else f" on {system}"
            return (
                f"With this, the agent may delete {_rows(total)}{where} within 24 hours, and one person may approve "
                f"the deletion of at most {limit.deleted_rows:,}."
            )
    return None


def _total(system: str, limit: SizeLimit, deletions: Sequence[Mapping[str, int]]) -> int:
    return sum(count for each in deletions for name, count in each.items() if _applies(system, limit, name))


def _applies(limited_system: str, limit: SizeLimit, system: str) -> bool:
    return limited_system in (system, ALL_SYSTEMS) or system in limit.site_intents


def _excesses(limit: SizeLimit, calls: Sequence[CallSize]) -> Iterator[str]:
    uncounted = [call for call in calls if call.is_uncounted]
    if (most := limit.deleted_rows) is not None:
        allowed = (
            f"one person may approve the deletion of at most {most:,}" if most else "every deletion needs two people"
        )
        deleted = sum(call.deleted for call in calls)
        if deleted > most:
            yield f"deletes {_rows(deleted)}, and {allowed}"
        if deleted + sum(call.undescribed for call in calls) > most or any(call.may_delete for call in uncounted):
            yield f"may delete something that Remit cannot count, and {allowed}"
    if (most := limit.rows) is not None:
        if (rows := sum(call.rows for call in calls)) > most:
            yield f"writes {_rows(rows)}, and one person may approve at most {most:,}"
        if uncounted:
            yield f"may write rows that Remit cannot count, and one person may approve at most {most:,}"
    if limit.irreversible and any(call.is_final for call in calls):
        yield "cannot be undone"


def _rows(count: int) -> str:
    return "1 row or object" if count == 1 else f"{count:,} rows or objects"
