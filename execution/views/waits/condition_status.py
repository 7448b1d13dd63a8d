"""The status of a command that waits for its system, or that Remit gave up while the system was unavailable."""

from dataclasses import replace
from typing import Final

from execution.catalog import Catalog
from execution.core.command import SagaState
from execution.core.decisions.outage import LOGIN_REFUSED, SYSTEM_CHANGED
from execution.core.root_kinds import Kind
from execution.proposal import CommandView
from execution.store.connection import Connection
from execution.store.fleet import conditions
from execution.store.fleet.conditions import ConditionReport
from execution.views.messages import outage_sentences
from execution.views.outages import describe_outage, describe_wait, systems_of_plan
from execution.views.waits.conditions import Condition, reported_as

CHECK_AWAITED_MS: Final = 3_000
"""A refused call makes the worker check the system. The agent waits this long for the cause that the check finds."""
_PROPOSE_AGAIN: Final = (
    "The call needs no correction. If the user still wants it, propose it again "
    "with `repeat_of` set to this command_id."
)


def with_condition(conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog, now_ms: int) -> CommandView:
    """Give a command that waits for a system the cause, the start and the fix that people see too."""
    before = view.waiting_for
    assert before is not None and before.system is not None
    systems = systems_of_plan(saga.root) if saga.kind is Kind.PLAN else [before.system]
    reports = (_outage_report(conn, *reported_as(catalog, system)) for system in systems)
    if report := next(filter(None, reports), None):
        condition = Condition.from_report(report)
        what = describe_wait(condition.name, condition.code, condition.since_ms, before.next_try_ms)
        waiting = replace(before, what=what, since_ms=condition.since_ms, advice=condition.advice)
        view = replace(view, waiting_for=waiting)
        if view.message_parts.outage:
            view = view.with_message(replace(view.message_parts, outage=outage_sentences(waiting)))
    else:
        code = next(row.error_code for row in saga.members if row.outage_since_ms is not None)
        if code in (LOGIN_REFUSED, SYSTEM_CHANGED) and now_ms - before.since_ms < CHECK_AWAITED_MS:
            return replace(view, next_action="wait")
        condition = Condition.from_code(before.system, code, before.since_ms)
        waiting = before
    if not condition.needs_person:
        return view
    message = view.message_parts
    return replace(
        view,
        # Nothing goes on until a person has read the cause and the fix, so a shortened status must keep them.
        message_parts=replace(message, failures=(*message.failures, message.outage)),
        waiting_for=replace(waiting, who=condition.who),
        answers=replace(view.answers, human=f"{condition.who}: {condition.headline}"),
        next_action="tell_user",
    )


def _outage_report(conn: Connection, system: str, place: str) -> ConditionReport | None:
    """Return what the system's check has found, or else what a background job knows about its outage."""
    if report := conditions.find(conn, system, place):
        return report
    others = (each for each in conditions.load_all(conn) if (each.system, each.place) == (system, place))
    return next((each for each in others if not Condition.from_report(each).is_usable), None)


def as_given_up(view: CommandView) -> CommandView:
    """Blame the outage for a call that was never made, so that the agent does not try to correct it."""
    cause = f"{view.object_kind} was {describe_outage(view.error_code)} for longer than Remit retries"
    advice = "It can be proposed again once the system works."
    view = view.with_outcome(f"was not made, because {cause}", "Nothing was changed.", advice)
    return replace(view, next_action="tell_user", revision_advice=_PROPOSE_AGAIN)
