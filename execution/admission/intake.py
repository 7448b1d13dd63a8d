"""Admission: one transaction turns a proposal into a QUEUED command, or refuses it and changes nothing.

    Proposal --plan--> PlannedProposal --check and insert--> Saga

Idempotency uses business identity: the key identifies the effect and the fingerprint covers its arguments. The same key
and fingerprint always return the same command. The same key with another fingerprint is a conflict that lists the
differing arguments. A deliberate repeat starts the key's next generation. `requests` adds the caller's request ID.

The command, its steps, its grant, the token's use and the outbox entry commit together. A crash therefore leaves either
nothing, so that the agent's retry is a new proposal, or the whole command, which the retry gets back as a duplicate.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from _remit.error_codes import ErrorCode
from execution.admission import groups, requests
from execution.admission.call_intake import CallIntake, check_uses_for_calls
from execution.admission.insertion import insert_command, locks_to_admit
from execution.admission.known_keys import check_owner, check_same_arguments, repetition_key_suffix
from execution.admission.new_saga import (
    PlannedProposal,
    accepted_authority,
)
from execution.admission.planner import Planner, business_key, has_other_id, load_history, load_previous
from execution.admission.precedence import superseded_commands
from execution.admission.quotas import check_quotas
from execution.admission.reordered import is_reordered
from execution.admission.repeat_advice import advice_for_duplicate
from execution.admission.schedules import check_approved_schedules, check_schedule
from execution.admission.spent_tokens import token_exhausted_error
from execution.admission.unread_calls import UnreadCalls, has_unread_calls
from execution.catalog import Catalog, CatalogEntry, Plan, PreviousVersion
from execution.core.command import Command, DueSaga
from execution.core.identity import BusinessKey, fingerprint
from execution.core.principals import PERSON
from execution.policy.fence import restriction_scopes
from execution.policy.signed_undos import requested_command_id, without_agents_access
from execution.ports import Clock, IdGenerator
from execution.proposal import RUNS_ONCE_ADVICE, AcceptedProposal, IntakeRefused, Proposal, Proposer
from execution.settings import EngineSettings
from execution.store.access import admission_limits, authority, usage
from execution.store.batches.jobs import AdmissionWork, PrefetchingWork
from execution.store.commands import acts, registry
from execution.store.commands.units import lock_owners
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.incarnation import expiry_clock_ms
from execution.store.writer import Store

PLAN_TRIES: Final = 5


class _KnownObject(NamedTuple):
    """What planning needs from the journal. `proposal` has the ID under which the journal knows its object."""

    intent: CatalogEntry
    proposal: Proposal
    key: BusinessKey
    previous: PreviousVersion
    is_duplicate: bool


class Intake:
    """Turns proposals into journaled commands. `wake` is called with the root id of each newly accepted one.

    `person_of` names the person whose agent proposes, or returns "" to record none.
    """

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        clock: Clock,
        ids: IdGenerator,
        settings: EngineSettings,
        wake: Callable[[DueSaga], None] | None = None,
        offload: Callable[[Callable[[], Plan]], Awaitable[Plan]] | None = None,
        person_of: Callable[[Proposer], Awaitable[str]] | None = None,
    ) -> None:
        self._store = store
        self._catalog = catalog
        self._clock = clock
        self._ids = ids
        self._quotas = settings.quotas
        self._windows = settings.windows
        self._wake = wake
        self._person_of = person_of
        self._planner = Planner(store, catalog, clock, offload)
        self._calls = CallIntake(store, catalog, clock, ids, settings, self._planner)
        self._unread_calls = UnreadCalls(store)

    async def propose(self, proposal: Proposal, proposer: Proposer) -> AcceptedProposal:
        """Record the proposal as a command, or return the command that it duplicates. Raises IntakeRefused."""
        if self._person_of is not None:
            person = await self._person_of(proposer)
            if person:
                signers = await self._store.read(partial(_access_signers, proposer, person))
                proposal, proposer = _with_person(proposal, proposer, person, signers)
        # Planning can be slow, so it holds no lock. If the journal changes meanwhile, the transaction writes
        # nothing and the proposal is planned again.
        for _ in range(PLAN_TRIES):
            known = await self._look_up(proposal, proposer)
            async with self._planner.advise_on_conflict(known.intent, known.proposal, proposer):
                incoming = await self._plan(known, proposer)
                try:
                    accepted = await self._admit_concurrently(incoming)
                except Stale:
                    continue
                if accepted is None:
                    await self._unread_calls.read_for(incoming)
                    continue
                if self._wake is not None and not accepted.deduplicated:
                    # This only saves time. After a crash here, the outbox or a worker's sweep finds the command.
                    self._wake(DueSaga(accepted.command_id, proposer.tenant))
                return accepted
        raise IntakeRefused(ErrorCode.BUSY, retryable=True)

    async def dry_run(self, proposal: Proposal, proposer: Proposer) -> PlannedProposal:
        """Plan and check the proposal as `propose` does, but write and count nothing. Raises IntakeRefused."""
        for _ in range(PLAN_TRIES):
            known = await self._look_up(proposal, proposer)
            async with self._planner.advise_on_conflict(known.intent, known.proposal, proposer):
                incoming = await self._plan(known, proposer)
                checked = await self._store.hot(partial(self._dry_run, incoming=incoming))
                if checked is not None:
                    return checked
        raise IntakeRefused(ErrorCode.BUSY, retryable=True)

    async def _look_up(self, given: Proposal, proposer: Proposer) -> _KnownObject:
        """Identify the proposal's object and read its history, in one read before the transaction."""
        intent = self._planner.intent_of(given)

        def read_history(conn: Connection) -> _KnownObject:
            proposal = self._planner.with_known_id(conn, given, proposer)
            key = business_key(intent, proposal, proposer)
            retried = requests.retried_command(conn, proposal, proposer)
            newest = registry.newest_generation(conn, key.tenant, key.shown())
            previous = load_previous(conn, intent, proposer.tenant, proposal)
            is_duplicate = retried is not None or (newest is not None and _is_same_generation(proposal, newest))
            return _KnownObject(intent, proposal, key, previous, is_duplicate)

        return await self._store.hot(PrefetchingWork(read_history))

    async def _plan(self, known: _KnownObject, proposer: Proposer) -> PlannedProposal:
        """Freeze the parameters, outside the transaction."""
        intent, proposal, key, previous, is_duplicate = known
        proposal, sha256 = await self._planner.with_content(proposal)
        arguments_fingerprint = fingerprint(proposal.arguments)
        calls: tuple[PlannedProposal, ...] = ()
        if is_duplicate:
            # A duplicate gets an empty plan, because its content may have been erased or archived.
            plan = Plan(params={}, resources=())
        elif proposal.calls:
            calls = await self._calls.plan_calls(proposal)
            salts = [self._ids.new("salt") for _ in calls]
            plan = groups.frozen_group(proposal, calls, salts, self._clock.now_ms())
        elif proposal.content is None:
            raise IntakeRefused("payload_missing", field="payload_ref")
        else:
            proposal, plan = await self._planner.freeze(intent, proposal, proposer, sha256, previous)
        return PlannedProposal(
            proposal=proposal,
            proposer=proposer,
            intent=intent,
            key=key,
            fingerprint=arguments_fingerprint,
            content_sha256=sha256,
            previous=previous,
            plan=plan,
            windows=self._windows.before_pivot(intent.definition, proposal.site),
            calls=calls,
            command_id=requested_command_id(proposal.signed_request) if proposal.signed_request else "",
        )

    def _admit_concurrently(self, incoming: PlannedProposal) -> Awaitable[AcceptedProposal | None]:
        """Run `_accept` in a transaction, concurrently with the admissions of other objects."""
        accept = partial(self._accept, incoming=incoming)
        prefetch = partial(self._expected_queries, incoming)
        work = AdmissionWork(accept, prefetch, counters=incoming.proposer.tenant)
        # The locks make two proposals for one object take turns, so the second sees the command of the first.
        return self._store.transact(work, locks=locks_to_admit(incoming))

    def _expected_queries(self, incoming: PlannedProposal, conn: Connection) -> None:
        """List the queries that `_accept` usually makes, to prefetch them. Others cost a round trip on PostgreSQL."""
        proposer = incoming.proposer
        self._active_revocations_and_freezes(conn, incoming)
        registry.newest_generation(conn, proposer.tenant, incoming.key.shown())
        requests.newest_of_request(conn, incoming.proposal, proposer)
        if not incoming.plan.params:  # a duplicate must not lock the saga that a worker is about to claim
            return
        load_history(conn, incoming.intent, proposer.tenant, incoming.proposal, lock=True)
        requests.is_taken_by_request(conn, incoming.proposal)
        requests.with_related_commands(conn, incoming)
        has_unread_calls(conn, incoming)
        authority.find_decision(conn, proposer.decision_id)
        expiry_clock_ms(conn, 0)
        lock_owners(conn, proposer.tenant, sorted(set(incoming.plan.resources)))
        if incoming.proposal.other_id:
            has_other_id(incoming.intent, incoming.proposal, proposer.tenant, conn)
        if proposer.max_uses is not None:
            authority.token_uses(conn, proposer.issuer, proposer.token_id)
        if proposer.max_open_commands is not None:
            admission_limits.count_open(conn, _open_commands_of(proposer))
        if self._quotas is not None:
            usage.stored_usage(conn, proposer.tenant)

    # -- inside the transaction -----------------------------------------------------------------------------------

    def _accept(self, conn: Connection, incoming: PlannedProposal) -> AcceptedProposal | None:
        """Check and insert the proposal. Returns None if it must be planned again."""
        checked = self._run_admission_checks(conn, incoming, lock=True)
        if checked is None:
            return None
        if checked.existing is not None:
            # Nothing is counted for a duplicate, so a retry works even if the original spent the token's last use.
            return _accepted_as_duplicate(conn, checked.existing, incoming)
        if has_unread_calls(conn, checked):
            return None
        check_uses_for_calls(conn, checked, self._clock.now_ms())
        # A plan costs one use for each of its calls.
        for call in incoming.calls or (incoming,):
            self._count_token_and_decision_use(conn, call.proposer, checked.decision)
        if checked.usage is not None:
            usage.count_proposal(
                conn,
                incoming.proposer.tenant,
                checked.usage,
                content_bytes=incoming.content_bytes,
                now_ms=self._clock.now_ms(),
            )
        self._recheck_limits_at_commit(conn, checked)
        return insert_command(conn, checked, self._clock, self._ids)

    def _dry_run(self, conn: Connection, incoming: PlannedProposal) -> PlannedProposal | None:
        checked = self._run_admission_checks(conn, incoming)
        if checked is not None and checked.existing is None:
            _check_uses_left(conn, incoming.proposer, self._clock.now_ms())
            check_uses_for_calls(conn, checked, self._clock.now_ms())
        return checked

    def _run_admission_checks(
        self, conn: Connection, incoming: PlannedProposal, *, lock: bool = False
    ) -> PlannedProposal | None:
        """Run the read-only admission checks. Returns None if the proposal must be planned again."""
        proposal = incoming.proposal
        proposer = incoming.proposer
        # The token may have been revoked since the gateway checked it. A still later revocation is caught by the fence.
        restrictions = self._active_revocations_and_freezes(conn, incoming)
        if any(scope.startswith("revoked:") for scope in restrictions):
            raise IntakeRefused(ErrorCode.REVOKED)

        # Deduplication precedes freezes and limits, so that an agent whose response was lost still finds its command.
        retried = requests.retried_command(conn, proposal, proposer)
        if retried is not None:
            return replace(incoming, key=replace(incoming.key, generation=retried.generation), existing=retried)
        newest = registry.newest_generation(conn, proposer.tenant, incoming.key.shown())
        if newest is not None and _is_same_generation(proposal, newest):
            # The owner is checked first, because a conflict would tell another agent which arguments differ.
            check_owner(newest, incoming)
            check_same_arguments(conn, newest, incoming)
            key = replace(incoming.key, generation=newest.generation)
            return replace(incoming, key=key, existing=newest)

        if restrictions:
            raise IntakeRefused(ErrorCode.FROZEN, retryable=True)
        if proposal.other_id and has_other_id(incoming.intent, proposal, proposer.tenant, conn):
            # Another gateway has just accepted this key under the other form of its ID, plain or hashed.
            raise IntakeRefused(ErrorCode.BUSY, retryable=True)
        if not incoming.plan.params:
            # It was a duplicate when it was planned, and is one no longer.
            return None
        if newest is None and proposal.repeat_of is None and requests.is_taken_by_request(conn, proposal):
            # Another gateway has just accepted these values with a request ID, so this is now their duplicate.
            return None
        incoming = requests.with_related_commands(conn, incoming)
        generation_suffix = repetition_key_suffix(conn, newest, incoming)
        history = load_history(conn, incoming.intent, proposer.tenant, proposal, lock=lock)
        if history.previous != incoming.previous:
            # The frozen parameters are based on a version of the object that is no longer the latest.
            return None

        if incoming.intent.admit is not None:
            incoming.intent.admit(conn, proposer.tenant, incoming.plan.params)
        superseded = superseded_commands(history, incoming.intent, proposal.version, self._catalog)
        freeze_window = check_schedule(incoming, self._clock.now_ms())
        check_approved_schedules(conn, incoming, superseded)
        self._check_open_command_limit(conn, proposer, superseded)
        decision = self._require_open_decision(conn, proposer)
        quota_usage = None
        if self._quotas is not None:
            quota_usage = check_quotas(conn, incoming, self._quotas, self._clock.now_ms())
        return replace(
            incoming,
            key=replace(incoming.key, generation=incoming.key.generation + generation_suffix),
            superseded=superseded,
            decision=decision,
            usage=quota_usage,
            freeze_window=freeze_window,
        )

    def _active_revocations_and_freezes(self, conn: Connection, incoming: PlannedProposal) -> tuple[str, ...]:
        """Return the revocations and freezes in force for the proposal, including the sites of a plan's calls."""
        proposer = incoming.proposer
        scopes = restriction_scopes(
            tenant=proposer.tenant,
            site=incoming.proposal.site,
            system=None,
            authority=accepted_authority(proposer),
            principal=proposer.principal,
            decision_id=proposer.decision_id,
        )
        if incoming.proposal.signed_request:
            scopes = without_agents_access(scopes)
        call_scopes = {f"freeze:site:{call.proposal.site}" for call in incoming.calls}
        further_scopes = sorted(call_scopes.difference(scopes))
        return authority.restricted_scopes(conn, (*scopes, *further_scopes))

    def _check_open_command_limit(self, conn: Connection, proposer: Proposer, superseded: tuple[Command, ...]) -> None:
        """Enforce the token's limit of open commands. A revision takes the slot of the version it replaces."""
        limit = proposer.max_open_commands
        if limit is None:
            return
        open_commands = _open_commands_of(proposer)
        open_count = admission_limits.count_open(conn, open_commands)
        open_count -= sum(open_commands.includes(root) for root in superseded)
        if open_count >= limit:
            # A spent token is reported first, because waiting for a free slot would not help it.
            _check_uses_left(conn, proposer, self._clock.now_ms())
            raise IntakeRefused(ErrorCode.TOO_MANY_OPEN_COMMANDS, limit=limit, actual=open_count, retryable=True)

    def _recheck_limits_at_commit(self, conn: Connection, checked: PlannedProposal) -> None:
        """Have the limits checked again at the commit, because concurrent admissions can use them up until then."""
        proposer = checked.proposer
        if proposer.max_open_commands is not None:
            open_commands = _open_commands_of(proposer)
            freed_slots = sum(open_commands.includes(root) for root in checked.superseded)
            admission_limits.require_open(conn, open_commands, proposer.max_open_commands + freed_slots)
        quotas = self._quotas
        if quotas is not None and not proposer.operator:
            admission_limits.require_quotas(
                conn, proposer.tenant, quotas.open_commands, quotas.proposals_per_day, quotas.content_bytes_per_day
            )

    def _require_open_decision(self, conn: Connection, proposer: Proposer) -> authority.StoredDecision | None:
        """Return the token's decision, and refuse it if it is closed, expired or used up.

        Returns None for operators, and for tokens from an external issuer, whose decisions are not in this journal.
        """
        if proposer.operator:
            return None
        decision = authority.find_decision(conn, proposer.decision_id)
        if decision is None:
            return None
        if decision.closed_at_ms is not None or decision.valid_until_ms <= expiry_clock_ms(conn, self._clock.now_ms()):
            raise IntakeRefused(ErrorCode.DECISION_CLOSED)
        if decision.uses >= decision.uses_max:
            raise IntakeRefused(ErrorCode.DECISION_EXHAUSTED, limit=decision.uses_max)
        return decision

    def _count_token_and_decision_use(
        self, conn: Connection, proposer: Proposer, decision: authority.StoredDecision | None
    ) -> None:
        """Count one use of the decision and of the token.

        Each update is conditional on its limit, so two concurrent proposals cannot both take the last use.
        """
        now_ms = expiry_clock_ms(conn, self._clock.now_ms())
        if decision is not None and not authority.spend_use(conn, decision.decision_id, now_ms):
            raise IntakeRefused(ErrorCode.DECISION_CLOSED)
        if proposer.max_uses is None:
            return
        was_counted = authority.use_token(
            conn,
            iss=proposer.issuer,
            jti=proposer.token_id,
            tenant=proposer.tenant,
            max_uses=proposer.max_uses,
            now_ms=self._clock.now_ms(),
        )
        if not was_counted:
            raise token_exhausted_error(conn, proposer, self._clock.now_ms())


def _is_same_generation(proposal: Proposal, newest: Command) -> bool:
    """Whether the proposal asks for its key's newest command, rather than for a repeat of it.

    The retry of a repeat has the same `repeat_of` as the command that it created, so it does not repeat once more.
    """
    return proposal.repeat_of in (None, newest.repeat_of)


def _access_signers(proposer: Proposer, person: str, conn: Connection) -> tuple[str, ...]:
    """Return who, besides the agent's person, opened its decision or issued its token."""
    decision = authority.find_decision(conn, proposer.decision_id)
    opened_by = decision.opened_by if decision else None
    issued_by = acts.operator_of(conn, proposer.token_id)
    signers = {opened_by, issued_by} - {PERSON + person}
    names = [signer.removeprefix(PERSON) for signer in signers if signer and signer.startswith(PERSON)]
    return tuple(sorted(names))


def _with_person(
    proposal: Proposal, proposer: Proposer, person: str, signers: tuple[str, ...]
) -> tuple[Proposal, Proposer]:
    """Record who is behind the proposal and each of its calls, for the rules against approving one's own change."""
    add_person = partial(replace, person=person, access_signers=signers)
    calls = tuple(replace(call, proposer=add_person(call.proposer)) for call in proposal.calls)
    return replace(proposal, calls=calls), add_person(proposer)


def _open_commands_of(proposer: Proposer) -> admission_limits.OpenCommands:
    return admission_limits.OpenCommands(
        proposer.tenant, proposer.principal, proposer.decision_id, with_scheduled=not proposer.schedule_until_s
    )


def _check_uses_left(conn: Connection, proposer: Proposer, now_ms: int) -> None:
    limit = proposer.max_uses
    if limit is not None and authority.token_uses(conn, proposer.issuer, proposer.token_id) >= limit:
        raise token_exhausted_error(conn, proposer, now_ms)


def _accepted_as_duplicate(conn: Connection, original: Command, incoming: PlannedProposal) -> AcceptedProposal:
    is_finished_plan = bool(incoming.proposal.calls) and original.ending == "completed"
    is_finished_call = incoming.intent.tool is not None and original.is_terminal
    repeat_advice = ""
    request = incoming.proposal.request
    is_other_request = request is not None and not requests.is_of_request(conn, original, request)
    is_final = request is not None and not is_other_request and requests.is_final(conn, original)
    if is_finished_plan or is_finished_call:
        if is_final:
            repeat_advice = RUNS_ONCE_ADVICE
        else:
            repeat_advice = advice_for_duplicate(conn, incoming.intent, original, incoming.proposer)
    return AcceptedProposal(
        command_id=original.command_id,
        idempotency_key=original.idempotency_key,
        deduplicated=True,
        original_at_ms=original.created_at_ms,
        repeat_advice=repeat_advice,
        is_other_request=is_other_request,
        is_final=is_final and original.is_terminal,
        is_reordered=is_reordered(conn, original, incoming.proposal),
    )
