"""Collects the three-way diff for a conflict review: last written, current and proposed.

The texts go to the content store, where they can be erased. Reviews and the journal hold only their hashes, and agents
never receive them.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from execution.admission.new_saga import ARTIFACT
from execution.core.decisions.decide import StepDecision
from execution.core.definition import Compare, ThreeWayComparison
from execution.core.draft_state import scheduled_post_facts
from execution.core.outcomes import CannotTell, Foreign, LookupResult, Present, Refused, WriteOutcome
from execution.engine.leased_saga import LeasedSaga
from execution.ports import Ports
from execution.store.commands import artifacts
from execution.store.connection import Connection
from execution.store.errors import StoreError

TEXT_BYTES_MAX: Final = 8 * 1024 * 1024
"""Longer texts are not stored."""
FIELDS_MAX: Final = 12


async def conflict_facts(
    drive: LeasedSaga, command_id: str, seen: LookupResult | WriteOutcome | None
) -> Mapping[str, Any]:
    """Return the diff to attach to a review, or nothing if the result shows no change."""
    if not _is_conflict_with_diff(seen):
        return {}
    compare = drive.action(command_id).compare
    facts = {} if compare is None else await store_comparison(drive, command_id, compare)
    if isinstance(seen, Foreign) and seen.receipt is not None:
        return {**facts, **scheduled_post_facts(seen.receipt)}
    return facts


def with_facts(decision: StepDecision, facts: Mapping[str, Any]) -> StepDecision:
    """Return the decision with facts for its review."""
    return replace(decision, facts=facts) if facts else decision


def _is_conflict_with_diff(seen: LookupResult | WriteOutcome | None) -> bool:
    match seen:
        case Foreign(code=code) | Refused(code=code):
            return code.rpartition("_")[2] == "changed"
        case Present(complete=complete):
            return not complete
        case _:
            return False


async def store_comparison(drive: LeasedSaga, command_id: str, compare: Compare[Ports]) -> Mapping[str, Any]:
    """Store the fields that differ and return their references. A failure only omits the diff."""
    found = await drive.with_heartbeat(drive.env.performer.compare(compare, drive.context(command_id)))
    if isinstance(found, CannotTell):
        return {"three_way": [], "not_compared": found.code}
    fields = [
        name for name in found.live if len({side.get(name) for side in _base_live_and_proposed_texts(found)}) > 1
    ][:FIELDS_MAX]
    try:
        kept = await drive.env.store.transact(lambda conn: _store_texts(conn, found, fields, drive.env.clock.now_ms()))
    except StoreError:
        return {"three_way": [], "not_compared": "store_error"}
    return {"three_way": kept}


def _base_live_and_proposed_texts(found: ThreeWayComparison) -> tuple[Mapping[str, str], ...]:
    return found.baseline, found.live, found.ours


def _store_texts(
    conn: Connection, found: ThreeWayComparison, fields: list[str], now_ms: int
) -> list[dict[str, str | None]]:
    """Store the texts. An oversized text gets no reference."""

    def store_text(text: str | None) -> str | None:
        content = None if text is None else text.encode()
        if content is None or len(content) > TEXT_BYTES_MAX:
            return None
        put = artifacts.put(conn, content, media_type="text/plain", now_ms=now_ms, bytes_max=TEXT_BYTES_MAX)
        return ARTIFACT + put

    names = ("baseline", "live", "ours")
    return [
        {
            "field": name,
            **{
                side: store_text(texts.get(name))
                for side, texts in zip(names, _base_live_and_proposed_texts(found), strict=True)
            },
        }
        for name in fields
    ]
