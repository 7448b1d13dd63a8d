"""Deliberate engine bugs that the simulations of intents and plans must detect."""

from dataclasses import replace
from types import SimpleNamespace

from adapters.database.markers import Marker
from adapters.database.stale_reads import assignments, comparison
from adapters.database.undo import reversal
from execution.admin import operations
from execution.articles.added_steps import approval as step_approval
from execution.articles.added_steps import hooks as step_hooks
from execution.articles.added_steps.outdated import article_state, fence, requests
from execution.articles.publishing.steps.added_steps import ArticleSteps
from execution.core import nested
from execution.core.calls.order import SelectionStep
from execution.core.calls.undo import undoes
from execution.core.decisions import compensation, decide, own_changes
from execution.core.plans import groups
from execution.core.plans.step_notices import StepNotice
from execution.core.quiescence import Bounds
from execution.core.transitions import Trigger
from execution.engine import after_restore, attempts, turns
from execution.engine.approval import own_changes as _own_changes
from execution.engine.approval import rule_approval
from execution.engine.stale_reads import check as read_check
from execution.engine.stale_reads import history
from execution.intents.connectors import undo as connector_undo
from execution.intents.undo import compiler as undo_compiler
from execution.intents.undo import guard as undo_guard
from execution.intents.undo import jobs
from execution.plans import approval as plan_approval
from execution.plans import gates as plan_gates
from execution.plans.work_undo.later_writes import WrittenFields
from execution.policy.signed_undos import SignedUndo
from execution.store.approvals.rule_usage import reservation_id
from execution.store.commands import outcome_queue
from execution.store.commands import turns as stored_turns
from execution.store.objects import writers
from remit.orders.memory import MemoryShop
from server.gateway.repeats import repeated_calls
from server.simulation.engine.intents.added_steps import AddedStepWorld
from server.simulation.engine.intents.calls import CallWorld
from server.simulation.engine.intents.direct_edits import DirectEditWorld
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.jobs import JobWorld
from server.simulation.engine.intents.nested import NestedWorld
from server.simulation.engine.intents.orders import OrderWorld
from server.simulation.engine.intents.outcomes import OutcomeWorld
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.agent_undo import AgentUndoWorld
from server.simulation.worlds.databases.stale_reads import StaleReadWorld
from server.simulation.worlds.databases.turns import TurnWorld
from server.simulation.worlds.plans_under_rules import PlanRuleWorld
from tests.support.engine.plan_rule_mutants import PLAN_RULE_MUTANTS

NO_ROWS = ("SELECT 1 WHERE 0", ())


def leaves_a_failed_child_uncompensated(patch):
    patch.setattr(compensation, "_compensate_child", lambda *_: None)


def continues_without_asking(patch):
    patch.setattr(compensation, "_await_ruling", lambda *_: None)


def always_fails_the_parent(patch):
    patch.setattr(nested, "failure_boundary", lambda *_: None)


def ignores_late_requests(patch):
    patch.setattr(Bounds, "quiescent_after_s", lambda _: 0.0)


def restocks_on_every_cancellation(patch):
    cancel = MemoryShop.cancel

    def again(shop, collection, key):
        shop.records[collection][key]["state"] = "active"
        return cancel(shop, collection, key)

    patch.setattr(MemoryShop, "cancel", again)


def takes_a_pending_job_for_done(patch):
    patch.setattr(
        decide, "after_verify", lambda at, *_: decide.StepDecision(moves=(Trigger.SUCCEEDED,), receipt=at.landed)
    )


def lets_calls_overtake(patch):
    patch.setattr(stored_turns, "_AHEAD", dict.fromkeys(stored_turns._AHEAD, SimpleNamespace(bound=lambda *_: NO_ROWS)))


def ignores_writes_in_flight(patch):
    patch.setattr(stored_turns, "_IN_FLIGHT", SimpleNamespace(bound=lambda *_: NO_ROWS))


def checks_the_turn_only_before_the_fence(patch):
    patch.setattr(turns.Turn, "fence_guard", lambda self, root, other: other)


def ignores_running_writes_of_a_row(patch):
    patch.setattr(writers, "holders", lambda *_, **__: [])


def checks_a_row_s_turn_only_before_the_fence(patch):
    """Without reservations, two writes also race within one worker, so far fewer schedules are needed."""
    patch.setattr(turns, "_reserve_objects", lambda env, root, turn: turn)
    patch.setattr(turns.Turn, "is_overtaken", lambda *_: False)


def approves_a_fixed_value_again(patch):
    patch.setattr(own_changes, "_builds_on_present_value", lambda *_: True)


def takes_any_edit_for_its_own(patch):
    patch.setattr(own_changes, "_steps_between", lambda shown, present, field, writes: list(writes) or None)


def counts_a_recomputed_change_twice(patch):
    patch.setattr(
        rule_approval, "_approval_id", lambda _, rule, request: reservation_id(rule.act.act_id, request.approval_id)
    )


def carries_on_after_a_failure(patch):
    step = turns.selection_step
    patch.setattr(
        turns, "selection_step", lambda previous: SelectionStep.RUN if previous.root.is_terminal else step(previous)
    )


def trusts_the_row_of_a_call(patch):
    patch.setattr(plan_approval, "call_problem", lambda *_: None)


def trusts_the_row_of_a_step(patch):
    patch.setattr(step_approval, "has_same_values", lambda *_: True)


def announces_a_withdrawn_article(patch):
    sends_a_step_without_reading_the_post(patch)  # the read of the post would also stop the step
    patch.setattr(article_state, "lapse_reason", lambda *_: None)


def sends_a_corrected_text(patch):
    sends_a_step_without_reading_the_post(patch)  # the read of the post would also notice the edit
    patch.setattr(article_state, "compare_with_edit", lambda *_: StepNotice())


def releases_a_corrected_draft(patch):
    patch.setattr(article_state, "with_needed_steps", lambda steps, step: [step])


def lets_a_step_s_own_approval_outlast_a_withdrawal(patch):
    patch.setattr(fence, "_was_signed", lambda saga, *_: len(saga.approvals) > 1)


def lets_one_approval_cover_every_edit(patch):
    patch.setattr(article_state, "document_digest", lambda _: "edited")


def sends_a_step_without_reading_the_post(patch):
    async def read_nothing(*_):
        return None

    patch.setattr(step_hooks, "_read_post", read_nothing)


def ignores_a_correction_in_wordpress(patch):
    patch.setattr(ArticleSteps, "values_edited_on_site", lambda *_: {})


def lets_one_approval_cover_every_edit_in_wordpress(patch):
    patch.setattr(article_state, "document_digest", lambda _: "edited")


def leaves_a_withdrawn_article_s_step_in_the_inbox(patch):
    patch.setattr(requests, "_load_outdated", lambda *_: [])


def repeats_a_step_after_a_restore(patch):
    patch.setattr(step_approval, "_reason_to_ask_again", lambda *_: None)


def replaces_move(patch, change):
    next_move = groups.next_move
    patch.setattr(groups, "next_move", lambda state: change(next_move(state), state))


def skips_a_failed_call(patch):
    def change(move, state):
        failed = groups.Outcome.FAILED in state.calls[-1:] and len(state.calls) < len(state.reversibility)
        return groups.AdmitCall(len(state.calls) + 1) if failed and not state.stopping else move

    replaces_move(patch, change)


def fails_without_a_rollback(patch):
    replaces_move(patch, lambda move, _: groups.End.ROLLED_BACK if isinstance(move, groups.AdmitUndo) else move)


def continues_from_a_restored_journal(patch):
    patch.setattr(after_restore, "review_restored_group", lambda *_: None)


def undoes_over_a_later_change(patch):
    patch.setattr(undo_guard, "is_same_state", lambda *_: True)


def deletes_notes_that_it_did_not_claim(patch):
    patch.setattr(outcome_queue, "_is_of", lambda claimed: outcome_queue._NOTE.root_id == claimed.root_id)


def trusts_an_unsigned_request_for_an_undo(patch):
    patch.setattr(SignedUndo, "is_valid", lambda *_: True)


def lets_a_revoked_agent_undo(patch):
    async def is_any_undo(leased):
        return undoes(leased.saga.root) is not None

    patch.setattr(attempts, "has_persons_authority", is_any_undo)


def stops_a_persons_undo_at_its_fence(patch):
    patch.setattr(attempts, "without_agents_access", tuple)


def cancels_a_persons_undo_with_the_agent(patch):
    patch.setattr(operations, "find_signed_undo", lambda *_: None)


def undoes_over_an_edited_row(patch):
    async def is_as_left(*_, **__):
        return True

    patch.setattr(reversal, "_is_as_left", is_as_left)


def undoes_an_agents_work_again(patch):
    """The journal, the two markers in the database and the comparison of the rows would each prevent it."""
    context = connector_undo._UndoBinding.context

    async def with_new_key(*given):
        call = await context(*given)
        return replace(call, key=call.key_of(call.command_id))

    async def leave_unmarked(*_):
        return None

    patch.setattr(connector_undo._UndoBinding, "context", with_new_key)
    patch.setattr(Marker, "mark_undone", leave_unmarked)
    undoes_over_an_edited_row(patch)
    patch.setattr(jobs, "undone_by", lambda *_: None)
    patch.setattr(undo_compiler, "_can_be_continued", lambda conn, original, undo: undo.is_terminal)


def stops_at_a_refused_undo(patch):
    patch.setattr(plan_gates, "_certain_refusal", lambda call: None)


def undoes_what_a_refused_undo_blocks(patch):
    patch.setattr(plan_gates, "staying_positions", lambda steps, refused: frozenset(refused))


def undoes_below_a_change_that_stays(patch):
    patch.setattr(WrittenFields, "later_writes", lambda written, refused: {})


def undoes_another_agents_work(patch):
    writes = jobs.writes_in_period

    def writes_of_colleague(conn, tenant, selection):
        return writes(conn, tenant, replace(selection, agent="agent:colleague"))

    patch.setattr(jobs, "writes_in_period", writes_of_colleague)


def takes_a_relative_update_for_a_constant(patch):
    patch.setattr(assignments, "_is_supplied", lambda *_: True)


def lets_the_oldest_read_decide(patch):
    page = history.page_of_reads
    patch.setattr(history, "page_of_reads", lambda *given, **named: page(*given, **named)[::-1])


def lets_any_vague_read_clear_a_write(patch):
    patch.setattr(comparison, "_shows_present", lambda checked, reading: True)


def excuses_an_own_write_on_top_of_an_edit(patch):
    patch.setattr(history, "explains_difference", lambda value, shown, writes: any(True for _ in writes))


def excuses_no_own_write(patch):
    patch.setattr(history, "explains_difference", lambda *_: False)


def exempts_equal_numbers(patch):
    patch.setattr(history, "is_already_written", lambda value, shown: value.before == value.after)


def compares_reads_only_before_the_turn(patch):
    async def unchecked(leased, context, result, reported):
        return result

    patch.setattr(_own_changes, "compare_with_reads", unchecked)


def keeps_a_refusal_after_a_new_read(patch):
    patch.setattr(repeated_calls, "has_read_again", lambda *_: False)


def ignores_based_on(patch):
    patch.setattr(read_check, "based_on", lambda root: ())


STALE_READ_MUTANTS = (
    takes_a_relative_update_for_a_constant,
    lets_the_oldest_read_decide,
    lets_any_vague_read_clear_a_write,
    excuses_an_own_write_on_top_of_an_edit,
    excuses_no_own_write,
    exempts_equal_numbers,
    compares_reads_only_before_the_turn,
    keeps_a_refusal_after_a_new_read,
    ignores_based_on,
)
INTENT_MUTANTS = [
    *((mutate, PlanRuleWorld, law) for mutate, law in PLAN_RULE_MUTANTS.items()),
    *((mutate, StaleReadWorld, Invariant.READS_HOLD) for mutate in STALE_READ_MUTANTS),
    (trusts_an_unsigned_request_for_an_undo, AgentUndoWorld, Invariant.STOPS_HOLD),
    (lets_a_revoked_agent_undo, AgentUndoWorld, Invariant.STOPS_HOLD),
    (stops_a_persons_undo_at_its_fence, AgentUndoWorld, Invariant.CONSISTENT),
    (cancels_a_persons_undo_with_the_agent, AgentUndoWorld, Invariant.CONSISTENT),
    (undoes_over_an_edited_row, AgentUndoWorld, Invariant.UNDO_KEEPS_CHANGES),
    (undoes_an_agents_work_again, AgentUndoWorld, Invariant.NO_DUPLICATE),
    (stops_at_a_refused_undo, AgentUndoWorld, Invariant.CONSISTENT),
    (undoes_what_a_refused_undo_blocks, AgentUndoWorld, Invariant.UNDO_KEEPS_CHANGES),
    (undoes_below_a_change_that_stays, AgentUndoWorld, Invariant.UNDO_KEEPS_CHANGES),
    (undoes_another_agents_work, AgentUndoWorld, Invariant.NO_LOST_UPDATE),
    (deletes_notes_that_it_did_not_claim, OutcomeWorld, Invariant.OUTCOMES_HEARD),
    (trusts_the_row_of_a_call, FileWorld, Invariant.PLAN_IS_SIGNED),
    (skips_a_failed_call, FileWorld, Invariant.PLAN_IN_ORDER),
    (fails_without_a_rollback, FileWorld, Invariant.PLAN_IS_TRUE),
    (continues_from_a_restored_journal, FileWorld, Invariant.PLAN_IS_TRUE),
    (undoes_over_a_later_change, FileWorld, Invariant.UNDO_KEEPS_CHANGES),
    (trusts_the_row_of_a_step, AddedStepWorld, Invariant.PLAN_IS_SIGNED),
    (announces_a_withdrawn_article, AddedStepWorld, Invariant.STOPS_HOLD),
    (sends_a_corrected_text, AddedStepWorld, Invariant.APPROVED_BYTES),
    (releases_a_corrected_draft, AddedStepWorld, Invariant.APPROVED_BYTES),
    (lets_one_approval_cover_every_edit, AddedStepWorld, Invariant.APPROVED_BYTES),
    (lets_a_step_s_own_approval_outlast_a_withdrawal, AddedStepWorld, Invariant.STOPS_HOLD),
    (leaves_a_withdrawn_article_s_step_in_the_inbox, AddedStepWorld, Invariant.STOPS_HOLD),
    (repeats_a_step_after_a_restore, AddedStepWorld, Invariant.CONSISTENT),
    (sends_a_step_without_reading_the_post, DirectEditWorld, Invariant.STOPS_HOLD),
    (ignores_a_correction_in_wordpress, DirectEditWorld, Invariant.APPROVED_BYTES),
    (lets_one_approval_cover_every_edit_in_wordpress, DirectEditWorld, Invariant.APPROVED_BYTES),
    (lets_calls_overtake, CallWorld, Invariant.IN_ORDER),
    (ignores_writes_in_flight, CallWorld, Invariant.IN_ORDER),
    (checks_the_turn_only_before_the_fence, CallWorld, Invariant.IN_ORDER),
    (carries_on_after_a_failure, CallWorld, Invariant.SELECTION_HOLDS),
    (ignores_running_writes_of_a_row, TurnWorld, Invariant.TAKES_TURNS),
    (checks_a_row_s_turn_only_before_the_fence, TurnWorld, Invariant.TAKES_TURNS),
    (approves_a_fixed_value_again, TurnWorld, Invariant.RULE_KEEPS_CHANGES),
    (takes_any_edit_for_its_own, TurnWorld, Invariant.NO_LOST_UPDATE),
    (counts_a_recomputed_change_twice, TurnWorld, Invariant.BUDGETS_HOLD),
    (takes_a_pending_job_for_done, JobWorld, Invariant.CONSISTENT),
    (leaves_a_failed_child_uncompensated, NestedWorld, Invariant.CONSISTENT),
    (continues_without_asking, NestedWorld, Invariant.CONSISTENT),
    (always_fails_the_parent, NestedWorld, Invariant.CONSISTENT),
    (ignores_late_requests, NestedWorld, Invariant.CONSISTENT),
    (restocks_on_every_cancellation, OrderWorld, Invariant.CONSISTENT),
]
