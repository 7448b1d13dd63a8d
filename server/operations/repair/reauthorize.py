"""Signs new authorizations for the remaining steps of a command, or of every unfinished call of a plan."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from _remit.error_codes import ErrorCode
from execution.admission.groups import StoredCall
from execution.catalog import Catalog
from execution.core.command import SagaState
from execution.core.definition import StepDefinition
from execution.core.plans.groups import GroupLink, calls_to_run, link_of, progress_of
from execution.core.root_kinds import Kind
from execution.engine.approval.reauthorization import _call_terms, authorization_texts, steps_left
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from server.exits import CommandFailed
from server.operations.access.signing import ActingOperator
from server.operations.approvals.approvals import explain_refusals
from server.operations.history.lookup import saga_of


async def reauthorize_command(
    who: ActingOperator, saga: SagaState, *, until_ms: int, reason: str, in_window: bool
) -> list[str]:
    """Return the steps that are now authorized. Raises CommandFailed."""
    at, root = who.at, saga.root
    terms: dict[str, Any] = {"until_ms": until_ms, "reason": reason, "in_window": in_window}
    if root.saga_kind is not Kind.PLAN:
        return await _reauthorize_steps(who, saga, terms)
    later = await at.store.read(lambda conn: list(_later_calls(conn, at.catalog, saga)))
    texts = [
        text | _call_terms(link)
        for link, steps, policy in later
        for text in authorization_texts(root, steps, policy_hash=policy, **terms)
    ]
    await _sign_and_store(who, saga, texts, terms)
    links = [link for link, _, _ in later]
    # The plan may have moved on meanwhile, and a call that already waits must be woken.
    current_id = progress_of(await saga_of(at, root.command_id)).current
    current = await saga_of(at, current_id) if current_id else None
    if current is not None and not current.root.is_terminal and (link := link_of(current.root)):
        try:
            await _reauthorize_steps(who, current, terms)
            links.insert(0, link)
        except CommandFailed as failed:
            # That call needs nothing more, and the later ones are authorized.
            if failed.code != ErrorCode.ALREADY_ENDED:
                raise
    return [f"{'undo of ' * link.rollback}call {link.position}" for link in dict.fromkeys(links)]


async def _reauthorize_steps(who: ActingOperator, saga: SagaState, terms: Mapping[str, Any]) -> list[str]:
    root, catalog = saga.root, who.at.catalog
    if (definition := catalog.find(root.command_type, root.definition_version)) is None:
        what = f"This version of Remit does not support the workflow of {root.command_id}."
        raise CommandFailed("definition_unknown", what, "Enable the version of the intent that accepted the command.")
    steps = steps_left(saga, definition)
    texts = authorization_texts(root, steps, policy_hash=catalog.policy_hash(root), **terms)
    await _sign_and_store(who, saga, texts, terms)
    return list(steps)


async def _sign_and_store(
    who: ActingOperator, saga: SagaState, texts: Sequence[Mapping[str, Any]], terms: Mapping[str, Any]
) -> None:
    at, root = who.at, saga.root
    given = [await who.signed(root.command_id, **each) for each in texts]
    async with explain_refusals():
        await at.operations().reauthorize(
            root.command_id,
            operator=who.by,
            reason=terms["reason"],
            until_ms=terms["until_ms"],
            policy_hash=at.catalog.policy_hash(root),
            given=given,
        )


def _later_calls(conn: Connection, catalog: Catalog, plan: SagaState) -> Iterator[tuple[GroupLink, list[str], str]]:
    """Yield each call that is still to be admitted, with the steps that it may have and its policy hash.

    Once the plan has stopped, those are the undos of its rollback.
    """
    progress, listed = progress_of(plan), calls_to_run(plan)
    is_stopping, started = plan.root.ending is not None, len(progress.calls)
    to_undo = [each for each in range(started, 0, -1) if each not in (*progress.undos, progress.failed_at)]
    for position in to_undo if is_stopping else range(started + 1, len(listed) + 1):
        document = load_document(conn, listed[position - 1]["sha256"])
        intent = catalog.intents.get(listed[position - 1]["intent"])
        if document is None or intent is None or (is_stopping and intent.undo is None):
            continue
        entries = (is_stopping and intent.undo_entries) or (intent,)
        steps = {part.name for entry in entries for part in entry.definition.parts if isinstance(part, StepDefinition)}
        link = GroupLink(group_id=plan.root.command_id, position=position, rollback=is_stopping)
        yield link, sorted(steps), intent.policy(StoredCall.of(document).params)
