"""Warns an approver where an article and the copies that its steps send no longer agree."""

from collections.abc import Iterator, Mapping
from typing import Any

from execution.admission.groups import StoredCall
from execution.admission.history import load_object_state
from execution.articles.added_steps.outdated.article_state import compare_with_edit, version_of
from execution.catalog import Catalog
from execution.core.calls.risk_kinds import Risk, RiskKind, risks_of_kind
from execution.core.command import SagaState, StepContext, parse_params
from execution.core.follow_up import ADDED_STEPS, StepLink, step_link_of
from execution.core.plans.added_steps import MAY_HAVE_RUN, Occasion, ShownStep, StepProgress
from execution.core.plans.groups import calls_of_steps
from execution.core.plans.step_notices import StepNotice, may_have_run_before_restore, name_values
from execution.core.plans.step_runs import RunParams, article_workflow
from execution.core.root_context import root_context
from execution.core.root_kinds import Kind
from execution.core.states import EffectClass, State
from execution.store.commands import registry
from execution.store.commands.added_steps import load_listed_steps, load_runs, versions_with_open_steps
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from execution.text.phrases import OffPage, join_phrases
from server.operations.approvals.request import RequestScreen


def step_cautions(conn: Connection, catalog: Catalog, screen: RequestScreen) -> list[Risk]:
    """Return the risks of a step, a withdrawal, an edit or a plan of edits."""
    saga = screen.saga
    if link := step_link_of(saga.root):
        return _describe_notice(StepNotice.of(screen.approval), link)
    if saga.kind is Kind.STEP_RUN:
        return risks_of_kind(RiskKind.OUTDATED_RUN, _changes_since_request(conn, saga))
    if saga.kind is Kind.PLAN:
        return risks_of_kind(RiskKind.WAITING_STEP, _steps_outdated_by_plan(conn, catalog, screen))
    if not _leaves_post_hidden(parse_params(saga.root.params)["plan"]):
        return risks_of_kind(RiskKind.WAITING_STEP, _outdated_steps(conn, catalog, version_of(saga)))
    if "stays" in screen.subject:  # an undo already lists what its original has sent
        return []
    return risks_of_kind(RiskKind.COPIES_STAY, _lasting_copies(conn, saga))


def _changes_since_request(conn: Connection, run: SagaState) -> list[str]:
    state = load_object_state(conn, run.root.tenant, article_workflow(run.root))
    if state is None or not state.live:
        return ["It is no longer public, so approving sends nothing."]
    if state.root_id != RunParams.of(run.root).follows:
        return ["Approving sends nothing if the article now differs from this page. Ask for a new run."]
    return []


def _describe_notice(notice: StepNotice, link: StepLink) -> list[Risk]:
    doubts = []
    if notice.is_restored:
        doubts.append(
            "The journal was restored from a backup, so this may have been sent already. Check its destination "
            "first, because approving can send it a second time."
        )
    if notice.may_have_arrived:
        doubts.append("An earlier request got no response and may have arrived. If it did not, approving sends it.")
    outdated = []
    if notice.changed:
        where = " in WordPress" if notice.site_digest else ""
        advice = (
            f"The article was edited{where} after this step was prepared. Approving sends the old "
            f"{name_values(notice.changed)}, not what the article has now. Someone with the repair role can send "
            f"that instead, with Run a step on the article's page"
        )
        command = OffPage(f" or `remit repeat {link.command_id} --step {link.name}`")
        outdated.append(join_phrases((advice, command, "."), ""))
    if notice.lapse:
        outdated.append(f"Approving sends this although {notice.lapse}.")
    return [*risks_of_kind(RiskKind.MAYBE_SENT, doubts), *risks_of_kind(RiskKind.OUTDATED_STEP, outdated)]


def _leaves_post_hidden(plan: Mapping[str, Any]) -> bool:
    return "publication" in plan or plan.get("status", "") not in ("", "publish")


def _steps_outdated_by_plan(conn: Connection, catalog: Catalog, screen: RequestScreen) -> Iterator[str]:
    digests: dict[int, str] = {}
    calls = calls_of_steps(screen.subject["calls"], screen.subject["steps"])
    for position, entry in enumerate(calls, start=1):
        intent = catalog.intents.get(entry["intent"])
        if intent is not None and intent.added_steps is not None:
            digests[position] = entry["sha256"]
    documents = load_documents(conn, list(digests.values())) if digests else {}
    for position, digest in digests.items():
        params = StoredCall.of(documents[digest]).params
        if not _leaves_post_hidden(params):
            for sentence in _outdated_steps(conn, catalog, root_context(screen.saga.root, "", params, {})):
                yield f"Call {position}: {sentence}"


def _outdated_steps(conn: Connection, catalog: Catalog, edit: StepContext) -> Iterator[str]:
    """Name the unfinished steps of earlier versions whose values the edit changes."""
    for command_id in versions_with_open_steps(conn, edit.tenant, edit.params["site"], edit.params["article_id"]):
        article = registry.load_saga(conn, command_id)
        listed = load_listed_steps(conn, article)
        if listed is None or edit.params.get("undoes") == command_id:  # an undo cancels the steps of its original
            continue
        progress = StepProgress.of(article.root)
        for step in listed.preview.steps:
            if _has_ended(conn, progress, step):
                continue
            changed = compare_with_edit(conn, catalog, article, listed, step, edit).changed
            if changed:
                yield (
                    f"The step {step.name} has not finished, and has the old {name_values(changed)}. "
                    "After this change, it sends nothing more until a person approves that or runs the step again."
                )


def _has_ended(conn: Connection, progress: StepProgress, step: ShownStep) -> bool:
    if step.name not in progress.commands:
        return step.name in progress.not_started
    command = registry.find(conn, progress.commands[step.name])
    return command is None or command.is_terminal


def _lasting_copies(conn: Connection, withdrawal: SagaState) -> list[str]:
    """Name what any version of the article has sent, or may have, and a withdrawal does not recall."""
    sentences: set[str] = set()
    versions = registry.workflow_roots(conn, withdrawal.root.tenant, withdrawal.root.workflow_id)
    for root in (*versions, *load_runs(conn, withdrawal.root)):
        plan = parse_params(root.params or "{}").get("plan", {})
        steps = plan.get(ADDED_STEPS, {}).get("steps", ())
        if plan.get("notify") or not all(step["is_harmless"] for step in steps):
            article = registry.load_saga(conn, root.command_id)
            sentences.update(_sent_by_steps(conn, article))
            messages = [row for row in article.members if row.effect_class is EffectClass.IRREVERSIBLE]
            if plan.get("notify") and any(article.effective_attempts(row.command_id) for row in messages):
                sentences.add(f"The notification of {', '.join(plan['notify'])} cannot be recalled.")
    return sorted(sentences)


def _sent_by_steps(conn: Connection, article: SagaState) -> Iterator[str]:
    listed = load_listed_steps(conn, article)
    if listed is None or listed.preview.occasion == Occasion.WITHDRAWAL:
        return
    progress = StepProgress.of(article.root)
    for step in listed.preview.steps:
        verb = "" if step.is_harmless else _sending_verb(conn, progress, step)
        if verb:
            summary = step.summary.rstrip(".")
            yield f"What the step {step.name} ({summary}) {verb} stays. Remove it there by hand if that is possible."


def _sending_verb(conn: Connection, progress: StepProgress, step: ShownStep) -> str:
    """Return "has sent" or "may have sent", or an empty string if the step has sent nothing."""
    if step.name not in progress.commands:
        is_possible = progress.not_started.get(step.name) == MAY_HAVE_RUN
    elif registry.find(conn, progress.commands[step.name]) is None:  # it was archived
        is_possible = True
    else:
        command = registry.load_saga(conn, progress.commands[step.name])
        if command.root.state is State.SUCCESS:
            return "has sent"
        has_effect = any(command.effective_attempts(row.command_id) for row in command.members)
        is_possible = has_effect or may_have_run_before_restore(command)
    return "may have sent" if is_possible else ""
