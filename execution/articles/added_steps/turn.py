"""Runs a check of an added step at its turn, and records what the article's page did not show of the result."""

from dataclasses import replace
from functools import partial
from typing import Final

from execution.articles.added_steps.checks import run_check
from execution.articles.added_steps.earlier_writes import EarlierWrites
from execution.articles.added_steps.outdated.article_state import load_origin
from execution.core.calls.attachments import full_receipt, opened_receipt, seal_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.findings import texts_to_be_seen
from execution.core.command import SagaState, StepContext, parse_receipt
from execution.core.definition import CheckFinding, CheckGate
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.step_baselines import Baseline, StepFinding
from execution.core.stale_reads.own_writes import pack_changes
from execution.core.states import CommandKind
from execution.engine.leased_saga import LeasedSaga
from execution.ports import Ports
from execution.text.plurals import list_first

_NAMED_MAX: Final = 5
_EDITED: Final = "someone else has changed what it replaces since the article's page was made"
_NEW_LOSS: Final = "it may cause a loss that the article's page did not show"
_NEW_WARNING: Final = "it has a warning that the article's page did not show"


async def check_at_turn(
    leased: LeasedSaga, gate: CheckGate[Ports], context: StepContext
) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
    """The result also gets the digests of its values, which explain them to later steps."""
    root = leased.saga.root
    result, finding = await run_check(leased.env, root.command_type, gate, context)
    if finding is None:
        return result
    assert isinstance(result, Receipt)
    data = replace(PreviewData.of(finding.data), packed_values=pack_changes(finding.values))

    origin = await leased.env.store.hot(partial(load_origin, command=leased.saga))
    if origin is not None:
        article, _, step = origin
        if texts_to_be_seen(data.findings_json) - {text for _, text in step.risks}:
            data = replace(data, unshown=_NEW_WARNING)
        if step.baselines is not None:
            writes = EarlierWrites(
                store=leased.env.store, article=article.root, system=root.object_kind, place=root.site
            )
            data = await _with_objection(data, finding, Baseline(**step.baselines.get(gate.name, {})), writes)
    updated = replace(opened_receipt(result), data=data.stored())
    return seal_receipt(updated, context.params) if result.sealed else updated


async def _with_objection(
    data: PreviewData, finding: StepFinding, shown: Baseline, writes: EarlierWrites
) -> PreviewData:
    edited = await writes.unexplained(shown.changed_values(finding), writes.article.created_at_ms)
    if edited:
        assert finding.replacements is not None
        names = list_first([finding.replacements.name(each) for each in edited], _NAMED_MAX)
        warning = f"Changed since the article's page was made: {names}. This step would overwrite that."
        return replace(data, unshown=_EDITED, stale_warning=warning, is_held_as_stale=True)
    if shown.has_other_opaque_state(finding):
        return replace(data, unshown=_EDITED)
    if await writes.without_own_losses(finding, shown.unshown_losses(finding)):
        return replace(data, unshown=_NEW_LOSS)
    return data


def unshown_by_article(step: SagaState) -> str | None:
    """Return why the results of the step's checks need a person, or None."""
    for row in step.members:
        if row.kind is CommandKind.GATE and row.receipt:
            preview = PreviewData.of(full_receipt(step, parse_receipt(row.receipt)).data)
            if preview.unshown:
                return preview.unshown
    return None
