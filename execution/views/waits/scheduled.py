"""What will keep an approved change from running at its scheduled time, as far as that is known beforehand."""

from dataclasses import replace

from execution.catalog import Catalog
from execution.core.command import SagaState, parse_params
from execution.core.plans.groups import listed_calls
from execution.core.root_kinds import Kind
from execution.proposal import CommandView
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from execution.store.fleet import conditions
from execution.text.phrases import join_phrases, marking_terminal_steps
from execution.views.deadline import unused_reauthorizations
from execution.views.outages import systems_of_plan
from execution.views.waits.conditions import Condition, reported_as


def is_reconfigured(conn: Connection, saga: SagaState, catalog: Catalog) -> bool:
    """Whether the settings differ from those that the command was accepted or reauthorized with."""
    root = saga.root
    if root.saga_kind is Kind.PLAN:
        return _has_reconfigured_call(conn, saga, catalog)
    policy = catalog.policy_hash(root)
    if parse_params(root.params)["policy_hash"] in ("", policy):
        return False
    due_ms = root.not_before_ms or 0
    renewals = unused_reauthorizations(conn, saga)
    return not any(terms["policy_hash"] == policy and terms["until_ms"] > due_ms for terms in renewals)


def reconfiguration_fix(saga: SagaState) -> str:
    """A plan's approval never covers a call under other settings, so a new authorization would not be enough."""
    command_id = saga.root.command_id
    if saga.kind is Kind.PLAN:
        return f"Run `remit cancel {command_id}`, and have the agent propose it again with `repeat_of`."
    return f"Run `remit reauthorize {command_id}`, and approve it again."


def with_schedule_obstacle(conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog) -> CommandView:
    """Ask for a person now if the command would stall at its time."""
    advice = _describe_obstacle(conn, saga, catalog)
    if not advice or view.waiting_for is None:
        return view
    waiting = replace(view.waiting_for, who="an operator", advice=advice)
    view = view.with_notes(advice)
    return replace(
        view,
        waiting_for=waiting,
        answers=replace(view.answers, human=f"{waiting.who}: {advice}"),
        next_action="tell_user",
    )


def _describe_obstacle(conn: Connection, saga: SagaState, catalog: Catalog) -> str:
    root = saga.root
    if is_reconfigured(conn, saga, catalog):
        fact = "It will not run at its time, because its system's settings have changed."
        return join_phrases((fact, marking_terminal_steps(reconfiguration_fix(saga))))
    for system in systems_of_plan(root) if root.saga_kind is Kind.PLAN else [f"{root.object_kind}/{root.site}"]:
        report = conditions.find(conn, *reported_as(catalog, system))
        if report and not (condition := Condition.from_report(report)).is_usable:
            fact = f"It can run only if {condition.name} works by then. {condition.headline}"
            return join_phrases((fact, marking_terminal_steps(condition.advice)))
    return ""


def _has_reconfigured_call(conn: Connection, plan: SagaState, catalog: Catalog) -> bool:
    calls = listed_calls(plan.root)
    documents = load_documents(conn, [call["sha256"] for call in calls])
    for call in calls:
        intent = catalog.intents.get(call["intent"])
        document = documents.get(call["sha256"])
        if intent is None or (document and intent.policy(document["params"]) != document["policy_hash"]):
            return True
    return False
