"""Builds a command's status from the journal alone, claiming only what the journal proves.

`summary` reduces the saga's rows to one state, `messages` words it, and `presenter` adds the intent's terms. `live`
requires a verified pivot. `done` requires a terminal saga with no open review.
"""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from types import MappingProxyType
from typing import Final

from _remit.trace_context import trace_id
from execution.admission.history import ObjectState, load_object_state_by_root
from execution.admission.precedence import next_version
from execution.admission.repeat import describe_proposer
from execution.catalog import Catalog, StatusWording
from execution.core.agent_withdrawal import is_withdrawn_by_agent
from execution.core.calls.attachments import is_erased, unsealed_saga
from execution.core.calls.batches import has_skipped_some, has_stopped_early, runs_in_batches
from execution.core.calls.late_pivots import has_pivot_landed_late
from execution.core.calls.losses import DIVERGED
from execution.core.calls.order import held_after, outdated_by
from execution.core.calls.requests import reason_of, request_id_of
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.decisions.outage import is_outage
from execution.core.definition import SagaDefinition
from execution.core.editor_changes import corrected_fields, corrected_title, latest_revision
from execution.core.person import person_of
from execution.core.plans.groups import Outcome, outcome_of, progress_of
from execution.core.root_kinds import Kind
from execution.core.saga_outcome import step_outcome
from execution.core.states import (
    ApprovalState,
    Blocker,
    CommandKind,
    CompensationState,
    Phase,
    RejectionReason,
    ReviewKind,
    State,
)
from execution.core.stop_here import is_stopping, was_stopped_here
from execution.policy.approvers import approvers_needed, approvers_so_far, rule_name, without_lapsed_signatures
from execution.policy.signed_acts import REAUTHORIZE
from execution.ports import Clock, Ports
from execution.proposal import (
    ApprovalView,
    CommandView,
    FollowUpView,
    RecoveryFacts,
    ReviewView,
    StepView,
    WaitingFor,
)
from execution.store.access import authority
from execution.store.batches.jobs import PrefetchingWork
from execution.store.batches.read_ahead import prefetched, rehearsed_queries
from execution.store.commands import acts, attachments, journal, registry
from execution.store.connection import Connection
from execution.store.incarnation import clock_high_ms, installation_of
from execution.store.objects import history as object_history
from execution.store.objects.targets import replaced_by
from execution.store.writer import Store
from execution.views.ending import Ending, ending_of
from execution.views.follow_ups import follow_ups
from execution.views.messages import MessageFacts, next_action, outage_sentences, poll_after_s, status_message
from execution.views.nested import failure_sentences, nested_saga_views
from execution.views.outages import with_outage_advice
from execution.views.presenter import Findings, presenter_of
from execution.views.results.losses import with_loss
from execution.views.results.read_back import with_notices, with_possible_losses, with_read_back
from execution.views.results.responses import step_results, system_messages
from execution.views.results.tool_calls import (
    is_connector_call,
    with_media_apart,
    with_refused_question,
    with_tool_error,
    with_tool_result,
    with_undeclared_arguments,
)
from execution.views.results.undone import puts_back_shown_values, with_finished_undo, with_undo_status
from execution.views.results.verification import Verification, verification_of
from execution.views.summary import (
    SagaSummary,
    describe_later_change,
    is_pivot_running,
    is_replaced,
    shown_error,
    shown_state,
    summarize_saga,
)
from execution.views.titles import command_title
from execution.views.wait_reason import BLOCKER_EVENTS, RaisedBlocker, read_blockers, updated_ms, waiting_for

_DIVERGED: Final = frozenset({ReviewKind.DRIFT, ReviewKind.DUPLICATE, ReviewKind.CONFLICT})
NOTHING_KNOWN: Final[Mapping[Blocker, RaisedBlocker]] = MappingProxyType({})


class StatusReader:
    """Reads statuses without blocking the writer. Each result comes from one snapshot.

    With `checks_workers`, a status says so if no worker is running. That relies on the workers' heartbeats.
    `still_approves` says whether a person's approval of a waiting command still counts.
    """

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        clock: Clock,
        *,
        checks_workers: bool = False,
        still_approves: Callable[[str, Command], bool] | None = None,
    ) -> None:
        self._store = store
        self._catalog = catalog
        self._clock = clock
        self._checks_workers = checks_workers
        self._still_approves = still_approves
        self._known_signers: dict[str, str] = {}

    def assume_worker(self) -> None:
        """Stop looking for heartbeats, because this process runs a worker, whose first one may be yet to come."""
        self._checks_workers = False

    async def view(self, command_id: str) -> CommandView | None:
        """Return a command's status, or None if it does not exist. A step's ID returns the status of its saga."""
        read = partial(self._view_for_command_id, command_id=command_id)
        return await self._store.read(PrefetchingWork(read, partial(_prefetch_status, command_id, None)))

    async def view_for_agent(self, command_id: str, expected: Command | None = None) -> CommandView | None:
        """Like `view`, with `same_object_warnings` while it awaits a decision.

        `expected` is an earlier copy of its root. It only lets PostgreSQL answer everything in one round trip.
        """
        read = partial(self._view_for_command_id, command_id=command_id, is_for_agent=True)
        return await self._store.read(PrefetchingWork(read, partial(_prefetch_status, command_id, expected)))

    async def row(self, command_id: str) -> Command | None:
        """Return the command's own row. That is one query, where a status takes about ten."""
        return await self._store.read(PrefetchingWork(partial(registry.find, command_id=command_id)))

    async def same_object_warnings(self, command_id: str) -> tuple[str, ...]:
        """Return `CommandView.same_object_warnings` for a command in any state."""

        def read_journal(conn: Connection) -> tuple[str, ...]:
            root = registry.find(conn, command_id)
            return () if root is None else _same_object_warnings(conn, root)

        return await self._store.read(read_journal)

    async def is_running(self, root_id: str) -> bool:
        """Whether a worker holds the command, or a plan's current call, and nothing blocks it.

        Unlike `view`, this takes a few queries however large the plan is.
        """

        def find_root(conn: Connection) -> Command | None:
            return registry.find(conn, root_id)

        def read_journal(conn: Connection) -> bool:
            root = find_root(conn)
            if root is None or not _is_unblocked(root):
                return False
            if root.lease_owner is not None or root.saga_kind is not Kind.PLAN:
                return root.lease_owner is not None
            call_id = progress_of(registry.load_saga(conn, root_id)).current
            call = registry.find(conn, call_id) if call_id else None
            return call is not None and _is_unblocked(call) and call.lease_owner is not None

        return await self._store.read(PrefetchingWork(read_journal, find_root))

    async def by_key(self, tenant: str, idempotency_key: str) -> CommandView | None:
        """Return the status of the newest command with this key, as `view_for_agent` does, or None."""

        def read_journal(conn: Connection) -> CommandView | None:
            command = registry.newest_generation(conn, tenant, idempotency_key)
            if command is None:
                return None
            return self._view_for_command_id(conn, command.root_id, is_for_agent=True)

        return await self._store.read(read_journal)

    async def recent(self, tenant: str, principal: str | None, limit: int = 10) -> tuple[CommandView, ...]:
        """Return the newest commands of an agent, or of the whole tenant if `principal` is None."""

        def read_journal(conn: Connection) -> tuple[CommandView, ...]:
            roots = registry.recent_roots(conn, tenant, principal=principal, limit=limit)
            return self._load_status_views(conn, roots)

        return await self._store.read(read_journal)

    async def saga(self, command_id: str) -> SagaState | None:
        """Return the stored rows of a command's saga, for operators' tools, or None."""

        def read_journal(conn: Connection) -> SagaState | None:
            command = registry.find(conn, command_id)
            if command is None:
                return None
            return registry.load_saga(conn, command.root_id)

        return await self._store.read(read_journal)

    def read_view(self, conn: Connection, command_id: str) -> CommandView | None:
        """Like `view`, in a snapshot that is already open."""
        return self._view_for_command_id(conn, command_id)

    def read_listed_views(self, conn: Connection, roots: Sequence[Command]) -> tuple[CommandView, ...]:
        """Return the statuses of a list, in a snapshot that is already open."""
        return self._load_status_views(conn, roots)

    def read_listed_view(self, conn: Connection, root: Command) -> CommandView:
        """Like `read_listed_views` for one command, and without reading ahead."""
        view = self._load_status_view(conn, root.command_id)
        return self._with_worker_absence(conn, [view], [root])[0]

    def _view_for_command_id(
        self, conn: Connection, command_id: str, *, is_for_agent: bool = False
    ) -> CommandView | None:
        command = registry.find(conn, command_id)
        if command is None:
            return None
        view = self._load_status_view(conn, command.root_id, with_contents=True)
        root = command if command.command_id == command.root_id else registry.find(conn, command.root_id)
        root = root or command
        if is_for_agent and view.awaits_decision and (warnings := _same_object_warnings(conn, root)):
            view = replace(view, same_object_warnings=warnings)
        return self._with_worker_absence(conn, [view], [root])[0]

    def _load_status_views(self, conn: Connection, roots: Sequence[Command]) -> tuple[CommandView, ...]:
        rehearsals = [partial(_prefetch_listed_saga, root) for root in roots]
        with prefetched(conn, partial(rehearsed_queries, conn, rehearsals)):
            views = [self._load_status_view(conn, root.command_id) for root in roots]
        return self._with_worker_absence(conn, views, roots)

    def _with_worker_absence(
        self, conn: Connection, views: Sequence[CommandView], roots: Sequence[Command]
    ) -> tuple[CommandView, ...]:
        """This comes last, because it replaces whatever else a status says that Remit is doing."""
        if not self._checks_workers or all(view.waiting_for is None for view in views):
            return tuple(views)
        from execution.views.waits.no_worker import with_worker_absence  # finished commands do not need it

        return with_worker_absence(conn, views, roots, self._catalog, self._clock.now_ms())

    def _load_status_view(self, conn: Connection, root_id: str, *, with_contents: bool = False) -> CommandView:
        """Build a saga's status, and add what the rest of the journal knows about it.

        `with_contents` includes the arguments and results of a plan's calls, which lists do not need.
        """
        saga = unsealed_saga(registry.load_saga(conn, root_id))
        if self._still_approves is not None:
            saga = without_lapsed_signatures(saga, self._still_approves)
        view = self._own_status_view(conn, saga, with_contents=with_contents)
        view = with_refused_question(view)
        return self._with_added_steps(conn, view, saga)

    def _with_added_steps(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        """Add what the steps that follow the command have done. Only some kinds of object have such steps."""
        return view

    def _object_content(self, conn: Connection, saga: SagaState, standing: ObjectState | None) -> str | None:
        """Return the state of the object across all its commands, if its kind has one."""
        return None

    def _own_status_view(self, conn: Connection, saga: SagaState, *, with_contents: bool) -> CommandView:
        root = saga.root
        definition = self._catalog.find_or_newest(root.command_type, root.definition_version)
        object_state = _current_object_state(conn, saga)
        content = self._object_content(conn, saga, object_state)
        intent = self._catalog.intents[definition.intent] if definition else None
        presenter = presenter_of(saga, intent.wording if intent else None)
        findings = presenter.ending_findings(conn)
        blockers = read_blockers(conn, root)
        now_ms = self._clock.now_ms()
        view = build_status(
            saga, definition, object_state, content, blockers, findings, presenter.wording, now_ms=now_ms
        )

        # The order of the additions matters, because a later one can extend or replace the message of an earlier one.
        view = self._with_common_details(conn, view, saga)
        if root.saga_kind is Kind.PLAN:
            return self._with_plan_details(conn, view, saga, with_contents=with_contents)
        view = self._with_call_details(conn, view, saga)

        if view.state == Blocker.LOCKED and _lock_ends_soon(conn, root):
            poll_s = poll_after_s(State.QUEUED, done=False, ruled=False)
            return replace(view, next_action="wait", next_poll_after_s=poll_s)
        if presenter.suggests_version and (view.done or view.problems):
            view = replace(view, next_version=next_version(conn, root.tenant, root.workflow_id))
        if view.done and intent and root.error_code == RejectionReason.CHANGES_REQUESTED.code:
            from execution.views.stops.change_requests import with_change_request

            return with_change_request(conn, view, presenter, intent.revised_by)
        return view

    def _with_common_details(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        """Add what applies to plans and single calls alike: results, warnings and what the command waits for."""
        view = replace(
            view,
            person=person_of(saga.root),
            results=step_results(conn, saga),
            messages=system_messages(conn, saga),
        )
        view = with_tool_result(view, saga)
        view = with_media_apart(view)
        view = with_undeclared_arguments(view, saga, self._catalog)
        view = with_read_back(view, saga)
        view = with_possible_losses(view, saga)
        view = self._with_condition(conn, view, saga)
        if view.state == Blocker.AWAITING_TURN or held_after(saga) or outdated_by(saga):
            from execution.views.waits.turns import with_turn

            view = with_turn(conn, view, saga, self._catalog, own_ending)
        if is_erased(saga):
            view = replace(view, warnings=(*view.warnings, "The command's arguments were erased or archived."))
        if view.approval.state == ApprovalState.PENDING:
            from execution.views.deadline import approve_by_ms

            deadline_ms = approve_by_ms(conn, saga, saga.approvals[-1])
            view = replace(view, approval=replace(view.approval, expires_at_ms=deadline_ms))
        if view.approval.rule:
            from execution.views.rule_signers import rule_signers

            signers = rule_signers(conn, saga.approvals[-1], self._known_signers)
            view = replace(view, approval=replace(view.approval, rule_signers=signers))
        return view

    def _with_plan_details(
        self, conn: Connection, view: CommandView, saga: SagaState, *, with_contents: bool
    ) -> CommandView:
        from execution.views.plans.call_endings import describe_calls_left  # only plans need these
        from execution.views.plans.group_status import with_group_status
        from execution.views.results.readiness import with_plan_readiness

        # The calls are read on the same connection, so they come from the same snapshot as their plan.
        status_of_call = partial(self._load_status_view, conn)
        view = with_group_status(conn, view, saga, self._catalog, status_of_call, contents=with_contents)
        view = self._with_preview_progress(conn, view, saga)
        calls_left = describe_calls_left(view.group) if view.group else []
        view = with_undo_status(conn, view, saga, self._catalog, calls_left)
        view = _with_withdrawal(view, saga)
        view = with_plan_readiness(conn, view, saga, self._catalog, self._clock.now_ms())
        view = self._with_schedule_obstacle(conn, view, saga)
        return with_finished_undo(view, is_as_shown=puts_back_shown_values(conn, view, self._catalog))

    def _with_call_details(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        view = with_undo_status(conn, view, saga, self._catalog)
        view = _with_withdrawal(view, saga)
        if view.live and view.done:
            from execution.views.waits.same_object import with_later_write

            view = with_later_write(conn, view, saga)
        if is_connector_call(saga, self._catalog):
            from execution.views.results.connector_status import with_connector_status

            view = with_connector_status(view, saga, self._catalog)
        view = self._with_lasting_outage(view, saga)
        if runs_in_batches(saga) or has_stopped_early(saga.root) or has_skipped_some(saga.root):
            from execution.views.results.batches import with_batch_status, with_partial_undos, with_shortfall

            view = with_batch_status(view, saga, self._clock.now_ms())
            view = with_shortfall(view, saga)
            view = with_partial_undos(conn, view, saga)
        if is_stopping(saga.root) or was_stopped_here(saga):
            from execution.views.stops.stopped import with_stop

            view = with_stop(view, saga)
        view = self._with_preview_progress(conn, view, saga)
        if has_pivot_landed_late(saga.root):
            from execution.views.stops.late_pivot import with_late_pivot

            view = with_late_pivot(view)
        view = with_notices(view, saga)
        if is_connector_call(saga, self._catalog):
            from execution.views.results.readiness import with_readiness

            view = with_readiness(conn, view, saga, self._catalog, self._clock.now_ms())
        view = self._with_schedule_obstacle(conn, view, saga)
        view = with_loss(conn, view, saga)
        return with_finished_undo(view, is_as_shown=puts_back_shown_values(conn, view, self._catalog))

    def _with_schedule_obstacle(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        if view.state != Blocker.SCHEDULED:
            return view
        from execution.views.waits.scheduled import with_schedule_obstacle  # most statuses do not need it

        return with_schedule_obstacle(conn, view, saga, self._catalog)

    def _with_condition(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        """Add what is wrong with the system that the command waits for."""
        if view.waiting_for is None or view.waiting_for.system is None:
            return view
        from execution.views.waits.condition_status import with_condition  # most statuses do not need it

        return with_condition(conn, view, saga, self._catalog, self._clock.now_ms())

    def _with_lasting_outage(self, view: CommandView, saga: SagaState) -> CommandView:
        """Reword the status of a connector's call that failed because its system stayed unavailable."""
        was_given_up = view.done and view.ending == "failed" and is_outage(view.error_code)
        if not (was_given_up and is_connector_call(saga, self._catalog) and outcome_of(saga) is Outcome.FAILED):
            return view
        from execution.views.waits.condition_status import as_given_up

        return as_given_up(view)

    def _with_preview_progress(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        if saga.root.lease_owner is None:
            return view
        from execution.views.waits.preview_progress import with_preview_progress  # most statuses do not need it

        return with_preview_progress(conn, view, saga, self._clock.now_ms())


def _same_object_warnings(conn: Connection, root: Command) -> tuple[str, ...]:
    from execution.views.waits.same_object import warnings_for_agent  # only a gateway needs it

    return tuple(warnings_for_agent(conn, root))


def _prefetch_status(command_id: str, expected: Command | None, conn: Connection) -> None:
    registry.find(conn, command_id)
    if expected is not None and not expected.is_terminal:
        _same_object_warnings(conn, expected)
    _prefetch_wait(conn, command_id)
    _prefetch_saga(conn, command_id)


def _prefetch_wait(conn: Connection, root_id: str) -> None:
    """Make the queries of `read_blockers` and `approve_by_ms`."""
    journal.events_of_types(conn, root_id, BLOCKER_EVENTS)
    authority.find_grant(conn, root_id)
    acts.acts_on_subject(conn, root_id, REAUTHORIZE)
    clock_high_ms(conn)


def _prefetch_saga(conn: Connection, root_id: str) -> None:
    load_object_state_by_root(conn, root_id)
    attachments.newest_digests(conn, root_id)
    installation_of(conn)
    registry.load_saga(conn, root_id)  # last, because a rehearsal ends when it finds no saga


def _is_unblocked(root: Command) -> bool:
    return root.state is State.RUNNING and not root.blockers and not root.human_review_required


def _prefetch_listed_saga(root: Command, conn: Connection) -> None:
    if root.blocked_by and not root.is_terminal:
        _prefetch_wait(conn, root.command_id)
    _prefetch_saga(conn, root.command_id)


def _current_object_state(conn: Connection, saga: SagaState) -> ObjectState | None:
    """Return the state of the saga's object, which names the command whose effect it now shows."""
    object_state = load_object_state_by_root(conn, saga.root.command_id)
    if object_state is None:
        return None
    successor_id = replaced_by(conn, saga)
    if successor_id:
        return replace(object_state, root_id=successor_id)
    return object_state


def _lock_ends_soon(conn: Connection, root: Command) -> bool:
    """Whether a revision waits only for the versions that it superseded to be compensated, which needs no person."""
    if any(blocker.address for blocker in read_blockers(conn, root).values()):
        return False
    roots = object_history.unfinished_roots(conn, root.tenant, root.workflow_id)
    return all(
        other.ending is not None
        and Blocker.HELD not in other.blocked_by
        and (other.phase is Phase.PRE_PIVOT or not other.human_review_required)
        for other in roots
        if other.command_id != root.command_id
    )


def build_status(
    saga: SagaState,
    definition: SagaDefinition[Ports] | None = None,
    standing: ObjectState | None = None,
    content: str | None = None,
    raised: Mapping[Blocker, RaisedBlocker] = NOTHING_KNOWN,
    findings: Findings = (),
    wording: StatusWording | None = None,
    *,
    now_ms: int | None = None,
) -> CommandView:
    """Build a saga's status. `standing` and `content` describe its object now; `raised` holds its blockers.

    Without `now_ms`, its worker is not known to be alive, so a write without a response has an unknown outcome.
    """
    root = saga.root
    summary = summarize_saga(saga, definition, standing)
    presenter = presenter_of(saga, wording, now_ms)
    waiting = waiting_for(saga, summary, raised, definition)
    takes_down = definition is not None and definition.takes_down
    problems = () if takes_down else presenter.problems(findings)
    message_facts = _message_facts(saga, summary, definition, standing, waiting, problems)
    is_running = now_ms is not None and is_pivot_running(saga, now_ms)
    message_facts = replace(message_facts, wording=wording, is_running=is_running, now_ms=now_ms)
    failures = failure_sentences(saga)
    message = status_message(saga, message_facts).with_failures(*failures)

    verified_at_ms = None
    reference = None
    if summary.pivot is not None:
        if summary.live:
            verified_at_ms = summary.pivot.verified_at_ms
        if summary.live or presenter.is_only_accepted():
            reference = summary.pivot.result_reference
    needs_correction = summary.done and bool(problems)

    view = CommandView(
        command_id=root.command_id,
        workflow_id=root.workflow_id,
        saga_id=root.saga_id,
        decision_id=root.decision_id,
        idempotency_key=root.idempotency_key,
        principal=root.principal,
        proposed_by=describe_proposer(root),
        repeat_of=root.repeat_of,
        request_id=request_id_of(saga),
        reason=reason_of(saga),
        takes_down=takes_down,
        problems=problems,
        warnings=tuple(warning for warning in (*presenter.warnings(), *failures) if warning not in problems),
        page_verified=presenter.page_verified() if summary.live else None,
        verified=_is_verified(saga, summary),
        title=corrected_title(saga) or _planned_title(root),
        editor_changes=corrected_fields(latest_revision(saga)),
        object_label=object_label(root),
        short_title=command_title(saga),
        name=presenter.name(),
        titled_name=presenter.titled_name(),
        tenant=root.tenant,
        intent=root.command_type,
        object_kind=root.object_kind,
        site=root.site,
        object_id=root.object_id,
        object_version=root.object_version,
        state=summary.word,
        phase=root.phase,
        ending=root.ending,
        extent=presenter.outcome.extent,
        done=summary.done,
        live=summary.live,
        verified_at_ms=verified_at_ms,
        created_at_ms=root.created_at_ms,
        updated_at_ms=updated_ms(saga),
        trace_id=trace_id(root.trace_id),
        publish_at_ms=root.not_before_ms,
        publish_at_local=_local_schedule(root),
        say_to_user=message.text(presenter.name()),
        message_parts=message,
        next_action="fix_input" if needs_correction else next_action(summary.word, summary.done, summary.ruled),
        next_poll_after_s=poll_after_s(summary.word, summary.done, summary.ruled),
        external_version=_current_version(saga, summary, standing),
        reference=reference,
        error_code=_error_code(saga),
        blockers=tuple(sorted(root.blocked_by)),
        approval=approval_view(saga),
        steps=tuple(_step_view(saga, row) for row in saga.members),
        nested_sagas=nested_saga_views(saga),
        answers=_recovery_facts(saga, summary, waiting),
        waiting_for=waiting,
        reviews=tuple(_review_views(saga)),
        content=content,
        follow_ups=_follow_up_views(saga, definition),
    )
    view = with_tool_error(view, saga)
    return with_outage_advice(view)


def own_ending(saga: SagaState) -> Ending:
    """Return a command's ending by its own rows, which know nothing of later undos."""
    return ending_of(build_status(saga))


def _is_verified(saga: SagaState, summary: SagaSummary) -> bool | None:
    """Whether the effect was verified, or None unless the command is known to have been executed."""
    if _was_executed_text(summary) != "yes":
        return None
    return verification_of(saga, summary) is Verification.VERIFIED


def _current_version(saga: SagaState, summary: SagaSummary, object_state: ObjectState | None) -> str | None:
    """Return the external version that the command wrote, if that is verified and no later command has replaced it."""
    if not summary.proven or summary.pivot is None or is_replaced(saga, object_state):
        return None
    return summary.pivot.external_version


def _message_facts(
    saga: SagaState,
    summary: SagaSummary,
    definition: SagaDefinition[Ports] | None,
    object_state: ObjectState | None,
    waiting: WaitingFor | None,
    problems: tuple[str, ...],
) -> MessageFacts:
    presenter = presenter_of(saga)
    past_verb = presenter.past if definition is None else definition.past
    later_verb = past_verb
    if definition and definition.takes_down:
        # What follows a withdrawal is a publication, so the withdrawal's own verb does not describe it.
        later_verb = presenter.past
    outage = ""
    if waiting and (waiting.system or waiting.advice):
        outage = outage_sentences(waiting)
    return MessageFacts(
        word=summary.word,
        awaited="" if waiting is None else waiting.what,
        outage=outage,
        past=presenter.verb(past_verb),
        proven=summary.proven,
        live=summary.live,
        later=describe_later_change(saga, object_state, later_verb),
        unproven=summary.unproven,
        unknown=summary.unknown,
        review=summary.review,
        given_up=summary.given_up,
        overtaken=summary.overtaken,
        problems=problems,
    )


def _error_code(saga: SagaState) -> str | None:
    """Return the command's own error code, or else the first one among its steps."""
    if saga.root.error_code:
        return saga.root.error_code
    for row in saga.members:
        if row.kind is CommandKind.GATE and row.state is State.SUCCESS:
            # A gate keeps the code of a finding that an operator accepted, but that is no error of the command.
            continue
        if saga.root.ending == "completed" and row.compensates and not row.removes:
            # The rollback failed, and was no longer needed once the pivot had landed.
            continue
        if code := shown_error(saga, row):
            return code
    return None


def _follow_up_views(saga: SagaState, definition: SagaDefinition[Ports] | None) -> tuple[FollowUpView, ...]:
    return tuple(
        FollowUpView(name=duty.name, owner=duty.owner, what=duty.what) for duty in follow_ups(saga, definition)
    )


def _with_withdrawal(view: CommandView, saga: SagaState) -> CommandView:
    if not is_withdrawn_by_agent(saga.root):
        return view
    from execution.views.stops.withdrawn import with_withdrawal  # most statuses do not need it

    return with_withdrawal(view, saga)


def _planned_title(root: Command) -> str:
    plan = json.loads(root.params or "{}").get("plan", {})
    return str(plan.get("title") or "")


def object_label(root: Command) -> str:
    """Return the business key as it was proposed. Its `object_id` may be lowercased and hashed."""
    plan = parse_params(root.params or "{}").get("plan", {})
    label = plan.get("key_label")
    if label is None:
        return root.object_id
    # An empty label falls back to the ID, with its hash shortened to six digits.
    return str(label) or re.sub(r"(?<=--[0-9a-f]{6})[0-9a-f]{18}$", "", root.object_id)


def _local_schedule(root: Command) -> str | None:
    if root.not_before_ms is None:
        return None
    local_time = json.loads(root.params)["plan"].get("publish_at_local")
    return str(local_time) if local_time else None


def approval_view(saga: SagaState) -> ApprovalView:
    """Return the state of the latest approval request."""
    if not saga.approvals:
        return ApprovalView(required=True, state="NOT_REQUESTED", needed=approvers_needed(saga))
    newest = saga.approvals[-1]
    rejection = newest.reason if newest.state is ApprovalState.REJECTED else None
    why_manual = newest.reason if newest.state is ApprovalState.PENDING else None
    return ApprovalView(
        required=True,
        state=newest.state,
        needed=approvers_needed(saga),
        given=approvers_so_far(newest),
        content_hash=newest.content_hash,
        expires_at_ms=newest.expires_at_ms,
        rejection=rejection,
        rule=rule_name(newest),
        why_manual=why_manual,
    )


def _step_view(saga: SagaState, row: Command) -> StepView:
    return StepView(
        name=row.command_type,
        kind=row.kind,
        system=row.target_system,
        effect_class=row.effect_class,
        state=shown_state(saga.root, row),
        outcome=step_outcome(saga, row),
        attempts=row.attempt_count,
        compensation_state=row.compensation_state,
        external_resource_id=row.external_resource_id,
        reference=row.result_reference,
        error_code=shown_error(saga, row),
        completed_at_ms=row.completed_at_ms,
        next_check_at_ms=row.next_check_at_ms or row.next_retry_at_ms,
        key_strategy=_key_strategy(row),
    )


def _key_strategy(row: Command) -> str | None:
    if not row.receipt:
        return None
    strategy = parse_receipt(row.receipt).data.get("key_strategy")
    return strategy if isinstance(strategy, str) else None


def _review_views(saga: SagaState) -> list[ReviewView]:
    return [
        ReviewView(
            review_id=review.review_id,
            kind=review.kind,
            step=saga.member(review.command_id).command_type,
            owner=review.owner,
            opened_at_ms=review.opened_at_ms,
            verdicts=tuple(review.verdicts.split(",")),
        )
        for review in saga.reviews
        if review.closed_at_ms is None
    ]


def _recovery_facts(saga: SagaState, summary: SagaSummary, waiting: WaitingFor | None) -> RecoveryFacts:
    verification_times = [row.verified_at_ms for row in saga.members if row.verified_at_ms is not None]
    open_reviews = [review for review in saga.reviews if review.closed_at_ms is None]
    divergence_times = [review.opened_at_ms for review in open_reviews if review.kind in _DIVERGED]
    awaited_person = None
    if waiting is not None and waiting.needs_person:
        awaited_person = f"{waiting.who}: {waiting.what}"
    return RecoveryFacts(
        executed="unknown" if presenter_of(saga).is_left_unknown() else _was_executed_text(summary),
        succeeded=summary.succeeded,
        remaining=summary.remaining,
        unknown=summary.unknown,
        retry_safe=_retry_safety(summary),
        direction=_recovery_direction(saga),
        compensation=_compensation_progress(saga),
        diverged=bool(divergence_times) or any(row.error_code == DIVERGED for row in saga.members),
        checked_at_ms=max(verification_times + divergence_times, default=None),
        resumable=not saga.root.is_terminal,
        human=awaited_person,
    )


def _was_executed_text(summary: SagaSummary) -> str:
    if summary.pivot is None:
        return "yes" if summary.done and not summary.given_up else "no"
    if summary.pivot.state is State.SUCCESS:
        return "yes"
    if summary.unproven:
        # The write may have landed, and "no" would invite the agent to make it again in another way.
        return "unknown"
    return "no"


def _retry_safety(summary: SagaSummary) -> str:
    """Say whether Remit itself may still retry. An agent's identical proposal is handled by deduplication."""
    if summary.done:
        return "nothing_to_retry"
    if summary.unknown:
        return "not_before_reconciled"
    if summary.review:
        return "person_decides"
    if summary.unproven:
        return "not_before_reconciled"
    return "automatic"


def _recovery_direction(saga: SagaState) -> str:
    root = saga.root
    if root.is_terminal:
        return "none"
    if root.state is State.COMPENSATING or root.ending is not None or root.phase is Phase.UNWINDING:
        return "backward"
    return "forward"


def _compensation_progress(saga: SagaState) -> str:
    states = {row.compensation_state for row in saga.members if row.kind is CommandKind.STEP}
    # The worst state wins, so that one finished compensation cannot hide another that failed.
    for state in (
        CompensationState.FAILED,
        CompensationState.UNKNOWN,
        CompensationState.RUNNING,
        CompensationState.PENDING,
        CompensationState.DONE,
    ):
        if state in states:
            return state.lower()
    return "none"
