"""Tells which changes of a waiting draft's terms come from Remit's own merges and deletions."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from execution.articles.ports.term_history import TERM_FIELDS, HasUpkeep, changed_by_upkeep
from execution.articles.publishing.params import DRAFT, article_of
from execution.articles.publishing.site.target import site_of
from execution.core.command import StepContext
from execution.core.editor_changes import BY_UPKEEP, TERM_REMOVALS
from execution.core.outcomes import CannotTell
from execution.ports import Ports


@dataclass(frozen=True, slots=True, kw_only=True)
class DraftUpkeep:
    """recorded: what the revision says about them.

    unwritten: changed fields that the draft of an edit only shows. The post has had the same change, so they are none.
    """

    recorded: Mapping[str, Any] = field(default_factory=dict)
    unwritten: tuple[str, ...] = ()


async def read_draft_upkeep(
    ports: Ports, context: StepContext, draft: Mapping[str, Any], stamps: Mapping[str, str]
) -> DraftUpkeep | CannotTell:
    """`draft` has the present values, and `stamps` what Remit saved in the fields that have changed."""
    site = site_of(ports, context)
    if TERM_FIELDS.isdisjoint(stamps) or not isinstance(site, HasUpkeep):
        return DraftUpkeep()
    removals = await site.term_removals(context.receipts[DRAFT].resource_id)
    if isinstance(removals, CannotTell):
        return removals
    standing = [each for each in removals if not each.is_undone]
    explained = changed_by_upkeep(draft, stamps, standing)
    proposal = await article_of(ports, replace(context, revision={}))
    unwritten = tuple(name for name in explained if not proposal.writes(name) and name not in proposal.fields)
    shown = [
        {
            "field": each.field,
            "name": each.name,
            "heir": each.heir_name,
            "is_merge": each.is_merge,
            "term_id": each.term_id,
        }
        for each in reversed(standing)
        if each.field in stamps and each.field not in unwritten
    ]
    recorded = {BY_UPKEEP: [name for name in explained if name not in unwritten], TERM_REMOVALS: shown}
    return DraftUpkeep(recorded={key: value for key, value in recorded.items() if value}, unwritten=unwritten)
