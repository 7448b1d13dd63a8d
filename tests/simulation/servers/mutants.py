"""Pairs with one guard taken out. The generated servers must notice each.

A mutant names the trials in which its guard matters, so that the search runs only those.
"""

import itertools
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from execution.core.calls.read_back import DIFFERS
from execution.intents.objects import watched_calls
from execution.intents.undo import guard as undo_guard
from server.intents.declared.fields.values import WrittenField
from server.intents.pairs import (
    intent,
    inverse,
    observation,
    preview,
    promises,
    read_back,
    responses,
    side_effects,
    state,
    undo_binding,
    watch,
    wording,
    write,
)
from server.intents.pairs.call import PairedCall
from server.intents.pairs.inverse import PairInverse
from server.intents.pairs.proof import ProvingWatch
from server.intents.pairs.side_effects import SideEffects
from server.intents.pairs.state import IDS_LABEL, ObjectState
from server.intents.pairs.undo_binding import PairedUndoBinding
from server.intents.wrapped import compiler
from server.setup.wrapping import switches
from server.setup.wrapping.pairing import fitting
from tests.simulation.servers.habits import EXTRA, ODD, Habit
from tests.simulation.servers.invariants import Invariant
from tests.simulation.servers.jobs import Event
from tests.simulation.servers.run import NUMBERS, draw_trial, examine
from tests.simulation.servers.server import Server

TRIALS_MAX = 20
SEEDS = range(1, 100_001)
MUTANTS = {}
CHOSEN = (Habit.UNRELATED_READS, Habit.CHOSEN_READS)
LATE_API = (Habit.HTTP_API, Habit.WRITES_LATE)
REPLACING_PUT = (Habit.HTTP_API, Habit.PUTS, Habit.REPLACES_UNSENT)


@dataclass(frozen=True)
class Mutant:
    """Its trials have `action`, `event` and `undo_event`, set `role`, and run on servers with `habits`."""

    breaks: Callable
    invariant: Invariant
    action: str
    event: Event = Event.NOTHING
    undo_event: Event | None = None
    role: str | None = None
    habits: tuple = ()

    def fits_server(self, server):
        wanted = set(self.habits)
        return wanted <= server.habits and server.habits & (ODD | EXTRA) <= wanted

    def fits_trial(self, trial):
        has_role = self.role is None or self.role in trial.job.values
        has_events = trial.event is self.event and self.undo_event in (None, trial.undo_event)
        return trial.job.action == self.action and has_role and has_events


def mutant(invariant, action, event=Event.NOTHING, **conditions):
    def register(breaks):
        MUTANTS[breaks.__name__] = Mutant(breaks, invariant, action, event, **conditions)
        return breaks

    return register


def hunt(name):
    """Return how the mutant was noticed, or None. A trial that also fails without the mutant does not count."""
    chosen = MUTANTS[name]
    for seed, number in itertools.islice(_trials_for(chosen), TRIALS_MAX):
        with pytest.MonkeyPatch.context() as patch:
            chosen.breaks(patch)
            found = [each for each in examine(seed, [number]).violations if each.invariant is chosen.invariant]
        if found and found[0] not in examine(seed, [number]).violations:
            return f"seed {seed}, trial {number}: {found[0].invariant}: {found[0].problem}"
    return None


def _trials_for(chosen):
    for seed in SEEDS:
        server = Server(seed, now_s=None)
        if chosen.fits_server(server):
            yield from ((seed, number) for number in NUMBERS if chosen.fits_trial(draw_trial(seed, number, server)))


def _fix(patch, owner, name, value):
    patch.setattr(owner, name, property(lambda _: value))


def _guard_only(patch, is_kept):
    guarded = ObjectState.guarded.func

    def remaining(reading):
        return {label: value for label, value in guarded(reading).items() if is_kept(label)}

    patch.setattr(ObjectState, "guarded", property(remaining))


# What is guarded


@mutant(Invariant.EDIT_SURVIVES, "update", Event.EDIT)
def does_not_guard_the_written_fields(patch):
    _guard_only(patch, lambda label: label == IDS_LABEL)


@mutant(Invariant.EDIT_SURVIVES, "update", Event.EDIT, role="amount", habits=[Habit.WRAPS_VALUES])
def guards_a_wrapped_value_by_its_id(patch):
    contents = WrittenField.contents.fget

    def by_id(written):
        return (
            written.stored["id"] if isinstance(written.stored, dict) and "id" in written.stored else contents(written)
        )

    patch.setattr(WrittenField, "contents", property(by_id))


@mutant(Invariant.PAGE_IS_TRUE, "update", Event.RENUMBERING, habits=[Habit.STABLE_ID])
def does_not_guard_the_ids(patch):
    _guard_only(patch, lambda label: label != IDS_LABEL)


@mutant(Invariant.PAGE_IS_TRUE, "update", Event.RENUMBERING)
def does_not_guard_the_name(patch):
    _fix(patch, ObjectState, "guarded_name", "")


@mutant(Invariant.EDIT_SURVIVES, "delete", Event.EDIT)
def does_not_guard_a_deleted_object(patch):
    _fix(patch, ObjectState, "needs_whole_guard", False)


@mutant(Invariant.EDIT_SURVIVES, "section", Event.EDIT)
def does_not_guard_the_object_of_a_part(patch):
    _fix(patch, ObjectState, "needs_whole_guard", False)


@mutant(Invariant.EDIT_SURVIVES, "merge", Event.LATE_EDIT)
def sends_no_condition(patch):
    patch.setattr(promises, "_conditions", lambda *_: {})


@mutant(Invariant.EDIT_SURVIVES, "update", undo_event=Event.EDIT)
def undoes_over_a_later_edit(patch):
    patch.setattr(undo_guard, "is_same_state", lambda *_: True)


@mutant(Invariant.PAGE_IS_TRUE, "delete_line", Event.EARLIER_CALL)
def follows_an_earlier_call_to_another_part(patch):
    _fix(patch, ObjectState, "may_select_part", False)


@mutant(Invariant.PAGE_IS_TRUE, "update", Event.SWITCHED_LIST)
def does_not_guard_the_location(patch):
    patch.setattr(promises, "location_labels", lambda _: [])


@mutant(
    Invariant.PROMISE_HOLDS,
    "update",
    undo_event=Event.NOTHING,
    habits=[Habit.ERASES_RENAMED, Habit.OTHER_NAMES, Habit.EMPTIES_OTHERS],
)
def undoes_without_all_earlier_values(patch):
    patch.setattr(inverse, "unknown_content", lambda _: [])


# What the page admits


@mutant(Invariant.PAGE_IS_TRUE, "set_map", habits=[Habit.BARE_MAP])
def takes_a_maps_only_key_for_an_envelope(patch):
    _fix(patch, PairedCall, "is_map_key", lambda _: False)


@mutant(Invariant.PAGE_IS_TRUE, "delete", habits=[Habit.DELETE_OPTION])
def ignores_the_options_of_a_deletion(patch):
    patch.setattr(PairedCall, "unexplained_options", lambda *_: [])


@mutant(Invariant.PAGE_IS_TRUE, "delete", habits=[Habit.HIDES_CONTENT])
def does_not_mention_unread_content(patch):
    patch.setattr(wording, "_notes_on_diff", lambda *_: ())


@mutant(Invariant.PAGE_IS_TRUE, "update", role="text", habits=[Habit.SANITIZES])
def takes_the_read_text_for_the_stored_one(patch):
    patch.setattr(wording, "_replaces_unconfirmed_text", lambda _: False)


# What is verified


@mutant(Invariant.VERIFIED_IS_TRUE, "update", habits=[Habit.IGNORES_FIELD])
def does_not_read_back_the_written_fields(patch):
    _fix(patch, WrittenField, "shows_sent", True)


@mutant(Invariant.VERIFIED_IS_TRUE, "delete", habits=[Habit.IGNORES_DELETE])
def does_not_read_back_a_deletion(patch):
    patch.setattr(watch.PairWatch, "differences", lambda *_: {})
    patch.setattr(watch.PairWatch, "shows_write", lambda *_: True)
    patch.setattr(intent._PairedBinding, "with_differences", lambda _self, _ctx, receipt, *_: receipt)


@mutant(Invariant.VERIFIED_IS_TRUE, "update", habits=[Habit.EMPTIES_OTHERS])
def does_not_compare_the_other_fields(patch):
    patch.setattr(read_back, "side_effects", lambda *_: SideEffects())


@mutant(Invariant.VERIFIED_IS_TRUE, "update", role="settings", habits=[Habit.MERGES])
def overlooks_a_merge(patch):
    patch.setattr(read_back.ReadBack, "_kept_by_merge", lambda *_: {})


@mutant(Invariant.VERIFIED_IS_TRUE, "delete", Event.LOST_REQUEST, habits=[Habit.PAGED])
def takes_one_page_for_the_whole_list(patch):
    patch.setattr(responses, "is_complete", lambda *_: True)


@mutant(Invariant.PROMISE_HOLDS, "update", undo_event=Event.NOTHING, role="settings", habits=[Habit.MERGES])
def does_not_read_back_an_undo(patch):
    patch.setattr(PairInverse, "shows_call", lambda *_: True)


@mutant(Invariant.PROMISE_HOLDS, "update", undo_event=Event.NOTHING, habits=[Habit.EMPTIES_OTHERS])
def does_not_compare_the_other_fields_after_an_undo(patch):
    patch.setattr(PairedUndoBinding, "_remaining_differences", lambda *_: {})


@mutant(Invariant.PROMISE_HOLDS, "update", undo_event=Event.REFILL, habits=[Habit.EMPTIES_OTHERS])
def does_not_report_what_an_undo_loses(patch):
    patch.setattr(PairedUndoBinding, "_add_losses", lambda *_: None)


# What keeps the guards from being a nuisance


@mutant(Invariant.STAYS_USEFUL, "update", habits=[Habit.CURRENT_LIST])
def guards_a_request_id(patch):
    patch.setattr(promises, "varying_labels", lambda *_: set())


@mutant(Invariant.STAYS_USEFUL, "delete", habits=[Habit.TICKS])
def reads_only_once_for_the_page(patch):
    patch.setattr(promises, "self_changing", lambda *_, **_options: ())


@mutant(Invariant.STAYS_USEFUL, "update", Event.FAILING_READ)
def gives_up_at_a_failed_read(patch):
    patch.setattr(watch, "READ_PAUSES_S", ())


@mutant(Invariant.STAYS_USEFUL, "update", Event.GATEWAY_TIMEOUT)
def does_not_read_back_after_a_tool_error(patch):
    async def unsettled(_self, _ctx, _before, receipt):
        return receipt

    patch.setattr(intent._PairedBinding, "settle_tool_error", unsettled)


# Servers that merge


@mutant(Invariant.PAGE_IS_TRUE, "update", role="tags", habits=[Habit.MERGES_LISTS])
def is_sure_that_a_list_is_replaced(patch):
    _fix(patch, PairedCall, "may_merge", False)


@mutant(Invariant.PAGE_IS_TRUE, "update", role="people", habits=[Habit.RECORDS])
def is_silent_about_omitted_records(patch):
    patch.setattr(wording, "may_remove", lambda *_: "")


@mutant(Invariant.NOT_STORED_IS_TRUE, "update", role="settings", habits=[Habit.MERGES_DEEPLY, Habit.NESTED_MAPS])
def takes_a_merge_for_a_failure(patch):
    patch.setattr(read_back.ReadBack, "_merged", lambda *_: [])


@mutant(Invariant.PROMISE_HOLDS, "update", undo_event=Event.NOTHING, role="tags", habits=[Habit.MERGES_LISTS])
def promises_to_undo_a_merge(patch):
    patch.setattr(inverse, "needing_replacement", lambda _: [])


@mutant(Invariant.VERIFIED_IS_TRUE, "set_map", habits=[Habit.HTTP_API, Habit.BARE_MAP])
def verifies_a_removal_that_the_page_did_not_show(patch):
    patch.setattr(read_back, "side_effects", lambda *_: SideEffects())


# Servers that write late


@mutant(Invariant.STAYS_USEFUL, "update", habits=LATE_API)
def does_not_wait_for_an_accepted_write(patch):
    patch.setattr(watched_calls, "ACCEPTED_PAUSES_S", ())


@mutant(Invariant.NOT_STORED_IS_TRUE, "update", habits=LATE_API)
def takes_an_accepted_write_for_a_finished_one(patch):
    patch.setattr(watched_calls, "was_accepted", lambda _: False)


@mutant(Invariant.NOT_STORED_IS_TRUE, "update", undo_event=Event.NOTHING, habits=LATE_API)
def takes_an_accepted_undo_for_a_finished_one(patch):
    patch.setattr(undo_binding, "was_accepted", lambda _: False)


@mutant(
    Invariant.NOT_STORED_IS_TRUE, "update", Event.LOST_RESPONSE, undo_event=Event.NOTHING, habits=[Habit.WRITES_LATE]
)
def trusts_a_guessed_read_after_an_undo(patch):
    patch.setattr(undo_binding, "SHOWN_OTHERWISE", DIFFERS)


# Chosen reads and the observed diff


@mutant(Invariant.EDIT_SURVIVES, "update", Event.EDIT, habits=CHOSEN)
def does_not_guard_a_chosen_response(patch):
    patch.setattr(state, "whole_values", lambda *_: {})


@mutant(Invariant.EDIT_SURVIVES, "update", Event.EDIT, role="settings", habits=[*CHOSEN, Habit.LIST_ONLY])
def takes_a_sent_number_for_bookkeeping(patch):
    patch.setattr(state, "counted_content", lambda *_: {})


@mutant(Invariant.STAYS_USEFUL, "update", habits=[*CHOSEN, Habit.CURRENT_LIST])
def guards_the_request_id_of_a_chosen_response(patch):
    patch.setattr(promises, "self_changing", lambda *_, **_options: ())


@mutant(Invariant.PAGE_IS_TRUE, "update", habits=[*CHOSEN, Habit.PAGED, Habit.CURRENT_LIST])
def overlooks_further_pages_in_an_envelope(patch):
    patch.setattr(watch, "partial_inner_list", lambda *_: None)


@mutant(Invariant.VERIFIED_IS_TRUE, "update", habits=[*CHOSEN, Habit.LIST_ONLY, Habit.EMPTIES_OTHERS])
def does_not_name_the_fields_in_a_chosen_list(patch):
    patch.setattr(side_effects, "_are_same_records", lambda *_: False)


@mutant(Invariant.OBSERVATION_IS_TRUE, "update")
def swaps_the_sides_of_the_observed_diff(patch):
    diff = observation.observed_diff
    patch.setattr(observation, "observed_diff", lambda ctx, before, after: diff(ctx, after, before))


@mutant(Invariant.OBSERVATION_IS_TRUE, "update", undo_event=Event.NOTHING)
def does_not_observe_an_undo(patch):
    patch.setattr(undo_binding, "with_observation", lambda receipt, *_: receipt)


# What settles an unknown outcome


@mutant(Invariant.SUCCESS_IS_TRUE, "transition", Event.ECHOED_LOSS, habits=[*CHOSEN, Habit.DISCUSSED])
def takes_any_change_for_the_write(patch):
    patch.setattr(ProvingWatch, "shows_write", lambda _self, _ctx, before, after: before is not after)


# Contexts


@mutant(Invariant.CONTEXT_HOLDS, "update", Event.SWITCH, habits=[Habit.SWITCHES])
def knows_switches_only_by_their_nouns(patch):
    patch.setattr(switches, "seems_to_switch", switches.is_switch_by_default)


@mutant(Invariant.STAYS_USEFUL, "update", Event.LOOKALIKE, habits=[Habit.SWITCHES])
def knows_switches_only_by_their_verbs(patch):
    patch.setattr(switches, "seems_to_switch", lambda name, _: name.startswith(("select_", "use_", "open_")))


@mutant(Invariant.CONTEXT_HOLDS, "update", Event.RESTART, habits=[Habit.SWITCHES])
def follows_a_restart(patch):
    async def has_no_switch(*_):
        return True

    patch.setattr(compiler, "session_state", has_no_switch)


@mutant(Invariant.SUCCESS_IS_TRUE, "delete", Event.LOST_REQUEST, habits=[Habit.SWITCHES])
def looks_for_a_lost_write_in_another_context(patch):
    patch.setattr(compiler, "has_left_context", lambda *_: False)


# What a write reaches


@mutant(Invariant.PAGE_IS_TRUE, "bulk", habits=[Habit.SELECTS])
def does_not_doubt_what_a_search_lacks(patch):
    patch.setattr(preview, "doubt_about_reach", lambda *_: "")


@mutant(Invariant.STAYS_USEFUL, "bulk", habits=[Habit.SELECTS])
def withholds_the_selectors_from_a_search(patch):
    def all_optional(_write, _read, sources, *_, **_options):
        return [wanted for wanted, _ in sources if not wanted.is_required]

    patch.setattr(fitting, "withheld_from_list", all_optional)


@mutant(Invariant.STAYS_USEFUL, "bulk", habits=[Habit.SELECTS])
def filters_a_search_by_the_new_value(patch):
    patch.setattr(fitting, "withheld_from_list", lambda *_, **_options: [])


@mutant(Invariant.PAGE_IS_TRUE, "update", Event.RENUMBERING, role="state")
def does_not_warn_of_renumbering(patch):
    patch.setattr(wording, "renumbering", lambda _: "")


# Fields that were not sent, and printed dictionaries


@mutant(Invariant.VERIFIED_IS_TRUE, "update", habits=REPLACING_PUT)
def does_not_compare_what_a_put_omits(patch):
    patch.setattr(side_effects, "_changed_without_being_sent", lambda *_: [])


@mutant(Invariant.STAYS_USEFUL, "update", habits=[Habit.PYTHON_TEXT])
def guards_the_order_of_keys(patch):
    patch.setattr(promises, "_may_reorder_keys", lambda *_: False)


@mutant(Invariant.STAYS_USEFUL, "update", habits=[Habit.PYTHON_TEXT])
def does_not_say_how_to_get_past_an_unsteady_read(patch):
    patch.setattr(write, "unsteady_read_advice", lambda _: "")
