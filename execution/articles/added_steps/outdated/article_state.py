"""Works out what has happened to an article since its steps were approved, from the journal and a read of its post."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from execution.admission.history import load_object_state
from execution.articles.added_steps.preview import arguments_before_results, load_article_values
from execution.catalog import AddedStepSupport, Catalog
from execution.core.attempt_evidence import is_refusal_unconfirmed
from execution.core.calls.attachments import document_digest
from execution.core.command import Command, SagaState, StepContext, parse_params, parse_receipt
from execution.core.events import canonical
from execution.core.follow_up import has_reached_steps, step_link_of
from execution.core.outcomes import Receipt
from execution.core.plans.added_steps import Occasion, ShownStep, with_needed_steps
from execution.core.plans.step_notices import StepNotice
from execution.core.plans.step_runs import REPLACED, RunParams, article_workflow
from execution.core.root_context import root_context
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState, AttemptCause, EffectClass, Phase, State
from execution.engine.leased_saga import WorkerContext
from execution.policy.approvers import is_withdrawn
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.commands.added_steps import ListedSteps, load_listed_steps, replacing_runs
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound
from execution.store.incarnation import current_incarnation
from execution.store.objects.history import unfinished_roots
from execution.store.objects.undone import undone_by

_GIVEN: Final = (ApprovalState.APPROVED, ApprovalState.CONSUMED)


def load_origin(conn: Connection, command: SagaState) -> tuple[SagaState, ListedSteps, ShownStep] | None:
    """Return the article of a step's command, its steps and that step. None if they were erased or altered."""
    link = step_link_of(command.root)
    assert link is not None
    try:
        article = registry.load_saga(conn, link.command_id)
    except CommandNotFound:
        return None
    listed = load_listed_steps(conn, article)
    if listed is None:
        return None
    step = next((each for each in listed.preview.steps if each.name == link.name), None)
    return None if step is None else (article, listed, step)


def load_notice(
    conn: Connection, env: WorkerContext, command: SagaState, post: Mapping[str, Any] | None = None
) -> StepNotice:
    """Return what the approver of a step's command would have to be told now. `post` is given if it was read."""
    origin = load_origin(conn, command)
    if origin is None:
        return StepNotice()
    article, listed, step = origin
    # A command that existed at the time of the backup has attempts, and a lookup or a ruling settles those.
    is_restored = was_restored(env, article) and not step.is_harmless and not command.attempts
    return replace(load_objection(conn, env.catalog, article, listed, step, post), is_restored=is_restored)


def load_objection(
    conn: Connection,
    catalog: Catalog,
    article: SagaState,
    listed: ListedSteps,
    step: ShownStep,
    post: Mapping[str, Any] | None = None,
) -> StepNotice:
    """Compare the step with the article's newest version and its post only, so an undone edit does not count."""
    if step.name in replacing_runs(conn, article.root):
        return StepNotice(lapse=REPLACED)
    lapse = lapse_reason(conn, catalog, article, listed)
    if lapse is not None:
        return StepNotice(lapse=lapse)
    state = load_object_state(conn, article.root.tenant, article_workflow(article.root))
    if state is None or not state.live:
        return StepNotice()
    notice = StepNotice()
    newest = None
    if state.root_id != _version_sent_by(article.root):
        newest = version_of(registry.load_saga(conn, state.root_id))
        notice = compare_with_edit(conn, catalog, article, listed, step, newest)
    support = support_of(catalog, article.root)
    sent = final_values(catalog, article, listed)
    if post is None or support is None or sent is None:
        return notice

    approved = parse_params(listed.approval.subject) if article.kind is Kind.STEP_RUN else version_of(article)
    edited = support.values_edited_on_site(conn, sent, approved, post)
    if newest is not None:
        # The post also shows the edits through Remit, and the notice has those already.
        since_newest = support.values_edited_on_site(conn, sent, newest, post)
        edited = {name: value for name, value in edited.items() if name not in notice.changed or name in since_newest}
    changed, _ = _changed_arguments(conn, catalog, listed, step, sent, edited)
    if not changed:
        return notice
    site_digest = document_digest(canonical({name: edited[name] for name in changed}))
    return replace(notice, changed=sorted({*notice.changed, *changed}), site_digest=site_digest)


def lapse_reason(conn: Connection, catalog: Catalog, article: SagaState, listed: ListedSteps) -> str | None:
    """Return why no step of the article may be sent any more. A retry can come days after the publication."""
    root = article.root
    if listed.approval.state not in _GIVEN or is_withdrawn(conn, listed.approval):
        return "the approval was withdrawn"
    if undone_by(conn, root) is not None:
        return "the change was undone"
    state = load_object_state(conn, root.tenant, article_workflow(root))
    is_live = state is not None and state.live
    if listed.preview.occasion == Occasion.WITHDRAWAL:
        return "the article is public again" if is_live else None
    if not is_live or final_values(catalog, article, listed) is None:
        return "the article is not public"
    return None


def compare_with_edit(
    conn: Connection, catalog: Catalog, article: SagaState, listed: ListedSteps, step: ShownStep, edit: StepContext
) -> StepNotice:
    """Say whether the edit changes the arguments of the step, or of a step whose result it uses."""
    support = support_of(catalog, article.root)
    sent = final_values(catalog, article, listed)
    if step.is_harmless or listed.preview.occasion == Occasion.WITHDRAWAL or support is None or sent is None:
        return StepNotice()
    approved = registry.load_saga(conn, _version_sent_by(article.root)) if article.kind is Kind.STEP_RUN else article
    edited = support.edited_values(conn, sent, version_of(approved), edit)
    changed, new_arguments = _changed_arguments(conn, catalog, listed, step, sent, edited)
    if not changed:
        return StepNotice()
    return StepNotice(changed=sorted(changed), edit_digest=document_digest(canonical(new_arguments)))


def _changed_arguments(
    conn: Connection,
    catalog: Catalog,
    listed: ListedSteps,
    step: ShownStep,
    sent: Mapping[str, Any],
    edited: Mapping[str, Any],
) -> tuple[set[str], dict[str, Any]]:
    """Return the edited values that the step or one that it needs would send, and their new arguments by step."""
    old_values = load_article_values(conn, sent)
    new_values = load_article_values(conn, {**sent, **edited})
    changed: set[str] = set()
    new_arguments: dict[str, Any] = {}
    for each in with_needed_steps(listed.preview.steps, step):
        try:
            new_arguments[each.name] = arguments_before_results(catalog, each, new_values)
            is_same = new_arguments[each.name] == arguments_before_results(catalog, each, old_values)
        except IntakeRefused:  # for example, a function in a template needs a picture that was removed
            new_arguments[each.name] = edited
            is_same = False
        if not is_same:
            changed |= each.article_fields & edited.keys()
    return changed, new_arguments


def _version_sent_by(root: Command) -> str:
    """Return the command that wrote what the root's steps send."""
    return RunParams.of(root).follows if root.saga_kind is Kind.STEP_RUN else root.command_id


def version_of(article: SagaState) -> StepContext:
    """Return an article's plan, with its receipts so far and an editor's changes to its draft."""
    receipts = {row.command_type: parse_receipt(row.receipt) for row in article.members if row.receipt}
    context = root_context(article.root, "", parse_params(article.root.params)["plan"], receipts)
    subject = parse_params(article.approvals[-1].subject) if article.approvals else {}
    return replace(context, revision=subject.get("revision", {}))


def final_values(catalog: Catalog, article: SagaState, listed: ListedSteps) -> Mapping[str, Any] | None:
    """Return the signed values with the URL that the pivot gave the post, or None if it left the post hidden."""
    if article.kind is Kind.STEP_RUN:
        return listed.preview.article if has_reached_steps(article) else None
    support = support_of(catalog, article.root)
    pivot = _pivot_of(article)
    if support is None or pivot is None or pivot.state is not State.SUCCESS:
        return None
    receipt = parse_receipt(pivot.receipt) if pivot.receipt else Receipt(resource_id="")
    return support.final_values(listed.preview.article, receipt)


def unsettled_write(conn: Connection, article: Command) -> Command | None:
    """Return the pivot of an edit or a withdrawal that readers may already see, although the journal does not."""
    for root in unfinished_roots(conn, article.tenant, article_workflow(article)):
        other = registry.load_saga(conn, root.command_id)
        pivot = _pivot_of(other)
        if pivot is None or pivot.is_terminal:
            continue
        if other.root.phase is Phase.POST_PIVOT or is_refusal_unconfirmed(other, pivot):
            return pivot
    return None


def was_restored(env: WorkerContext, article: SagaState) -> bool:
    """Whether the journal was restored from a backup that already had the article's command."""
    return predates_restore(article, current_incarnation(env.store, env.incarnation))


def predates_restore(article: SagaState, incarnation: str) -> bool:
    """Like `was_restored`, given the journal's present incarnation."""
    if article.kind is Kind.STEP_RUN:
        return RunParams.of(article.root).incarnation != incarnation
    return any(each.cause is AttemptCause.RECOVERY or each.incarnation != incarnation for each in article.attempts)


def _pivot_of(saga: SagaState) -> Command | None:
    return next((row for row in saga.members if row.effect_class is EffectClass.PIVOT), None)


def support_of(catalog: Catalog, root: Command) -> AddedStepSupport | None:
    """Return what the command's intent knows about articles."""
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    load = None if definition is None else catalog.intents[definition.intent].added_steps
    return None if load is None else load()
