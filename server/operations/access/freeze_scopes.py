"""Finds the freezes that apply to a command, which for a plan are those of the calls that it has still to make."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from execution.core.command import SagaState, parse_params
from execution.core.follow_up import ADDED_STEPS
from execution.core.plans.groups import calls_of_steps, listed_calls, progress_of, shown_request
from execution.core.root_kinds import Kind
from execution.core.windows import FreezeWindow, FreezeWindows
from execution.policy.fence import command_scopes
from execution.store.commands.groups import load_documents

if TYPE_CHECKING:
    from execution.core.definition import SagaDefinition
    from execution.ports import Ports
    from execution.store.connection import Connection
    from server.runtime.installation import Installation


def blocking_scopes(at: Installation, saga: SagaState) -> set[str]:
    """Return the scopes whose freeze or revocation stops any of the command's writes."""
    root = saga.root
    scopes = {scope for row in saga.members for scope in command_scopes(root, row.target_system)}
    scopes.update(at.catalog.site_freezes(root.object_kind))
    for definition, site in _remaining_calls(at, saga):
        scopes.update(at.catalog.site_freezes(at.catalog.intents[definition.intent].object_kind))
        for step in definition.steps:
            scopes.update(command_scopes(replace(root, site=site), step.action.system))
    return scopes


def added_step_scopes(at: Installation, conn: Connection, saga: SagaState) -> set[str]:
    """Return the scopes whose freeze stops a step that follows the article, or any edit of the plan."""
    scopes: set[str] = set()
    for step in _added_steps(conn, saga):
        intent = at.catalog.intents.get(step["intent"])
        if intent is None:
            continue
        scopes.update(at.catalog.site_freezes(intent.object_kind))
        for write in intent.definition.steps:
            scopes.update(command_scopes(replace(saga.root, site=step["place"]), write.action.system))
    return scopes


def _added_steps(conn: Connection, saga: SagaState) -> Iterator[Mapping[str, Any]]:
    """Yield the steps that the approver is shown, and so none that was left out."""
    if not saga.approvals or ADDED_STEPS not in saga.approvals[-1].subject:
        return
    subject = parse_params(saga.approvals[-1].subject)
    previews = [subject]
    if saga.kind is Kind.PLAN:
        digests = [call["preview"] for call in subject["steps"] if call.get(ADDED_STEPS)]
        previews = [document["preview"] for document in load_documents(conn, digests).values()]
    for preview in previews:
        yield from preview.get(ADDED_STEPS, {}).get("steps", ())


def freeze_windows(at: Installation, saga: SagaState) -> FreezeWindows:
    """Return the windows that delay the command's pivot, or that of any of its calls."""
    root = saga.root
    writes = list(_remaining_calls(at, saga))
    own = at.catalog.find_or_newest(root.command_type, root.definition_version)
    if own is not None:
        writes.append((own, root.site))
    windows: list[FreezeWindow] = []
    for definition, site in writes:
        windows += [each for each in at.engine.windows.before_pivot(definition, site).every if each not in windows]
    return FreezeWindows(tuple(windows))


def _remaining_calls(at: Installation, saga: SagaState) -> Iterator[tuple[SagaDefinition[Ports], str]]:
    """Yield each definition and site once. The call that was admitted last may still be waiting."""
    if saga.kind is not Kind.PLAN:
        return
    calls = listed_calls(saga.root)
    if request := shown_request(saga):  # the undo of an agent's work may leave some out
        subject = parse_params(request.subject)
        calls = list(calls_of_steps(subject["calls"], subject["steps"]))
    ended = max(len(progress_of(saga).calls) - 1, 0)
    for name, site in dict.fromkeys((call["intent"], call["site"]) for call in calls[ended:]):
        intent = at.catalog.intents.get(name)
        if intent is not None:
            yield intent.definition, site
