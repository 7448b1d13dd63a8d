"""Admission: one transaction turns a proposal into a QUEUED command, or refuses it and changes nothing.

    Proposal --plan--> PlannedProposal --check and insert--> Saga

Idempotency uses business identity: the key identifies the effect and the fingerprint covers its arguments. The same key
and fingerprint always return the same command. The same key with another fingerprint is a conflict that lists the
differing arguments. A deliberate repeat starts the key's next generation.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Final

from execution.admission import _groups
from execution.admission._call_intake import CallIntake, check_uses_for_calls
from execution.admission._insertion import CONTENT_BYTES_MAX as CONTENT_BYTES_MAX
from execution.admission._insertion import insert_command, locks_to_admit
from execution.admission._known_keys import check_owner, check_same_arguments, repetition_key_suffix
from execution.admission._planner import Planner, business_key, has_other_id, load_history
from execution.admission._repeat_advice import advice_for_duplicate
from execution.admission._schedules import check_approved_schedules, check_schedule
from execution.admission._spent_tokens import token_exhausted_error
from execution.admission._stored_files import CONTENT_REFS_MAX as CONTENT_REFS_MAX
from execution.admission._stored_files import HEAD_BYTES as HEAD_BYTES
from execution.admission.new_saga import (
    PlannedProposal,
    accepted_authority,
)
from execution.admission.precedence import superseded_commands
from execution.admission.quotas import check_quotas
from execution.catalog import Catalog, CatalogEntry, Plan, PreviousVersion
from execution.core._principals import PERSON
from execution.core.command import Command, DueSaga
from execution.core.identity import fingerprint
from execution.policy.fence import restriction_scopes
from execution.ports import Clock, IdGenerator
from execution.proposal import AcceptedProposal, IntakeRefused, Proposal, Proposer
from execution.settings import EngineSettings
from execution.store._access import admission_limits, authority, usage
from execution.store._batches.jobs import AdmissionWork, PrefetchingWork
from execution.store._commands import acts, registry
from execution.store._commands.units import lock_owners
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.incarnation import expiry_clock_ms
from execution.store.writer import Store

PLAN_TRIES: Final = 5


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

    async def propose(self, proposal: Proposal, proposer: Proposer) -> AcceptedProposal:
        """Record the proposal as a command, or return the command that it duplicates. Raises IntakeRefused."""
        if self._person_of is not None and (person := await self._person_of(proposer)):
            signers = await self._store.read(partial(_access_signers, proposer, person))
            proposal, proposer = _with_person(proposal, proposer, person, signers)
        intent, proposal = await self._planner.identify(proposal, proposer.tenant)
        async with self._planner.advise_on_conflict(intent, proposal, proposer):
            for _ in range(PLAN_TRIES):
                incoming = await self._plan(intent, proposal, proposer)
                try:
                    accepted = await self._admit_concurrently(incoming)
                except Stale:
                    continue
                if accepted is not None:
                    if self._wake is not None and not accepted.deduplicated:
                        self._wake(DueSaga(accepted.command_id, proposer.tenant))
                    return accepted
        raise IntakeRefused("busy", retryable=True)

    async def dry_run(self, proposal: Proposal, proposer: Proposer) -> PlannedProposal:
        """Plan and check the proposal as `propose` does, but write and count nothing. Raises IntakeRefused."""
        intent, proposal = await self._planner.identify(proposal, proposer.tenant)
        async with self._planner.advise_on_conflict(intent, proposal, proposer):
            for _ in range(PLAN_TRIES):
                incoming = await self._plan(intent, proposal, proposer)
                checked = await self._store.hot(partial(self._dry_run, incoming=incoming))
                if checked is not None:
                    return checked
        raise IntakeRefused("busy", retryable=True)

    async def _plan(self, intent: CatalogEntry, proposal: Proposal, proposer: Proposer) -> PlannedProposal:
        """Read the object's history and freeze the parameters, outside the transaction.

        A duplicate is not planned again, because its content may have been erased or archived.
        """
        proposal, sha256 = await self._planner.with_content(proposal)
        key, calls = business_key(intent, proposal, proposer), tuple[PlannedProposal, ...]()

        def read_history(conn: Connection) -> tuple[PreviousVersion, Command | None]:
            newest = registry.newest_generation(conn, key.tenant, key.shown())
            return load_history(conn, intent, proposer.tenant, proposal).previous, newest

        previous, newest = await self._store.hot(PrefetchingWork(read_history))
        digest = fingerprint(proposal.arguments)
        if newest is not None and proposal.repeat_of in (None, newest.repeat_of):
            plan = Plan(params={}, resources=())
        elif proposal.calls:
            calls = await self._calls.plan_calls(proposal)
            plan = _groups.frozen_group(proposal, calls, [self._ids.new("salt") for _ in calls], self._clock.now_ms())
        elif proposal.content is None:
            raise IntakeRefused("payload_missing", field="payload_ref")
        else:
            proposal, plan = await self._planner.freeze(intent, proposal, proposer, sha256, previous)
        return PlannedProposal(
            proposal=proposal,
            proposer=proposer,
            intent=intent,
            key=key,
            fingerprint=digest,
            content_sha256=sha256,
            previous=previous,
            plan=plan,
            windows=self._windows.before_pivot(intent.definition, proposal.site),
            calls=calls,
        )

    def _admit_concurrently(self, incoming: PlannedProposal) -> Awaitable[AcceptedProposal | None]:
        """Run `_accept` beside the admissions of other objects."""
        tenant = incoming.proposer.tenant
        work = AdmissionWork(
            partial(self._accept, incoming=incoming), partial(self._expected_queries, incoming), counters=tenant
        )
        return self._store.transact(work, locks=locks_to_admit(incoming))

    def _expected_queries(self, incoming: PlannedProposal, conn: Connection) -> None:
        """Make the queries that `_accept` usually needs. Any other costs a round trip on PostgreSQL."""
        proposer = incoming.proposer
        self._active_revocations_and_freezes(conn, incoming)
        registry.newest_generation(conn, proposer.tenant, incoming.key.shown())
        if not incoming.plan.params:  # a duplicate must not lock the saga that a worker is about to claim
            return
        load_history(conn, incoming.intent, proposer.tenant, incoming.proposal, lock=True)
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
        """Check and insert the proposal. Returns None if the object's history changed since it was planned."""
        checked = self._run_admission_checks(conn, incoming, lock=True)
        if checked is None:
            return None
        if checked.existing is not None:
            return _accepted_as_duplicate(conn, checked.existing, incoming)
        check_uses_for_calls(conn, checked, self._clock.now_ms())
        for each in incoming.calls or (incoming,):
            self._count_token_and_decision_use(conn, each.proposer, checked.decision)
        if checked.usage is not None:
            tenant, size = incoming.proposer.tenant, incoming.content_bytes
            usage.count_proposal(conn, tenant, checked.usage, content_bytes=size, now_ms=self._clock.now_ms())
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
        proposal, proposer = incoming.proposal, incoming.proposer
        stopped = self._active_revocations_and_freezes(conn, incoming)
        if any(scope.startswith("revoked:") for scope in stopped):
            raise IntakeRefused("revoked")
        newest = registry.newest_generation(conn, proposer.tenant, incoming.key.shown())
        if newest is not None and proposal.repeat_of in (None, newest.repeat_of):
            check_owner(newest, incoming)
            check_same_arguments(conn, newest, incoming)
            key = replace(incoming.key, generation=newest.generation)
            return replace(incoming, key=key, existing=newest)
        if stopped:
            raise IntakeRefused("frozen", retryable=True)
        if proposal.other_id and has_other_id(incoming.intent, proposal, proposer.tenant, conn):
            raise IntakeRefused("busy", retryable=True)  # a gateway with the other setting has just accepted this key
        if not incoming.plan.params:
            return None
        generation = repetition_key_suffix(conn, newest, incoming)
        history = load_history(conn, incoming.intent, proposer.tenant, proposal, lock=lock)
        if history.previous != incoming.previous:
            return None
        if incoming.intent.admit is not None:
            incoming.intent.admit(conn, proposer.tenant, incoming.plan.params)
        superseded = superseded_commands(history, incoming.intent, proposal.version, self._catalog)
        closed = check_schedule(incoming, self._clock.now_ms())
        check_approved_schedules(conn, incoming, superseded)
        self._check_open_command_limit(conn, proposer, superseded)
        decision = self._require_open_decision(conn, proposer)
        taken = None if self._quotas is None else check_quotas(conn, incoming, self._quotas, self._clock.now_ms())
        key = replace(incoming.key, generation=incoming.key.generation + generation)
        return replace(incoming, key=key, superseded=superseded, decision=decision, usage=taken, freeze_window=closed)

    def _active_revocations_and_freezes(self, conn: Connection, incoming: PlannedProposal) -> tuple[str, ...]:
        """Return the revocations and freezes in force. A freeze stops new commands but not deduplication."""
        proposer, proposal = incoming.proposer, incoming.proposal
        scopes = restriction_scopes(
            tenant=proposer.tenant,
            site=proposal.site,
            system=None,
            authority=accepted_authority(proposer),
            principal=proposer.principal,
            decision_id=proposer.decision_id,
        )
        sites = {f"freeze:site:{call.proposal.site}" for call in incoming.calls}
        return authority.restricted_scopes(conn, (*scopes, *sorted(sites.difference(scopes))))

    def _check_open_command_limit(self, conn: Connection, proposer: Proposer, superseded: tuple[Command, ...]) -> None:
        """Enforce the token's limit of open commands. A revision takes the slot of the version it replaces."""
        limit = proposer.max_open_commands
        if limit is None:
            return
        wanted = _open_commands_of(proposer)
        open_now = admission_limits.count_open(conn, wanted) - sum(map(wanted.includes, superseded))
        if open_now >= limit:
            _check_uses_left(conn, proposer, self._clock.now_ms())  # a free slot would not help a spent token
            raise IntakeRefused("too_many_open_commands", limit=limit, actual=open_now, retryable=True)

    def _recheck_limits_at_commit(self, conn: Connection, checked: PlannedProposal) -> None:
        """Have the limits checked again at the commit, if other admissions can use them up until then."""
        proposer, quotas = checked.proposer, self._quotas
        if proposer.max_open_commands is not None:
            wanted = _open_commands_of(proposer)
            most = proposer.max_open_commands + sum(map(wanted.includes, checked.superseded))
            admission_limits.require_open(conn, wanted, most)
        if quotas is not None and not proposer.operator:
            admission_limits.require_quotas(
                conn, proposer.tenant, quotas.open_commands, quotas.proposals_per_day, quotas.content_bytes_per_day
            )

    def _require_open_decision(self, conn: Connection, proposer: Proposer) -> authority.StoredDecision | None:
        """Return the token's decision, and refuse it if it is closed, expired or used up.

        Returns None for operators, and for tokens from an external issuer, whose decisions are not in this journal.
        """
        found = None if proposer.operator else authority.find_decision(conn, proposer.decision_id)
        if found is None:
            return None
        if found.closed_at_ms is not None or found.valid_until_ms <= expiry_clock_ms(conn, self._clock.now_ms()):
            raise IntakeRefused("decision_closed")
        if found.uses >= found.uses_max:
            raise IntakeRefused("decision_exhausted", limit=found.uses_max)
        return found

    def _count_token_and_decision_use(
        self, conn: Connection, proposer: Proposer, decision: authority.StoredDecision | None
    ) -> None:
        """Count one use of the decision and of the token."""
        now_ms = expiry_clock_ms(conn, self._clock.now_ms())
        if decision is not None and not authority.spend_use(conn, decision.decision_id, now_ms):
            raise IntakeRefused("decision_closed")
        if proposer.max_uses is not None and not authority.use_token(
            conn,
            iss=proposer.issuer,
            jti=proposer.token_id,
            tenant=proposer.tenant,
            max_uses=proposer.max_uses,
            now_ms=self._clock.now_ms(),
        ):
            raise token_exhausted_error(conn, proposer, self._clock.now_ms())


def _access_signers(proposer: Proposer, person: str, conn: Connection) -> tuple[str, ...]:
    """Return who, besides the agent's person, opened its decision or issued its token."""
    decision = authority.find_decision(conn, proposer.decision_id)
    signers = {decision and decision.opened_by, acts.operator_of(conn, proposer.token_id)} - {PERSON + person}
    return tuple(sorted(each.removeprefix(PERSON) for each in signers if each and each.startswith(PERSON)))


def _with_person(
    proposal: Proposal, proposer: Proposer, person: str, signers: tuple[str, ...]
) -> tuple[Proposal, Proposer]:
    named = partial(replace, person=person, access_signers=signers)
    calls = tuple(replace(call, proposer=named(call.proposer)) for call in proposal.calls)
    return replace(proposal, calls=calls), named(proposer)


def _open_commands_of(proposer: Proposer) -> admission_limits.OpenCommands:
    return admission_limits.OpenCommands(
        proposer.tenant, proposer.principal, proposer.decision_id, with_scheduled=not proposer.schedule_until_s
    )


def _check_uses_left(conn: Connection, proposer: Proposer, now_ms: int) -> None:
    limit = proposer.max_uses
    if limit is not None and authority.token_uses(conn, proposer.issuer, proposer.token_id) >= limit:
        raise token_exhausted_error(conn, proposer, now_ms)


def _accepted_as_duplicate(conn: Connection, known: Command, incoming: PlannedProposal) -> AcceptedProposal:
    is_finished_plan = bool(incoming.proposal.calls) and known.ending == "completed"
    repeatable = is_finished_plan or (incoming.intent.tool is not None and known.is_terminal)
    return AcceptedProposal(
        command_id=known.command_id,
        idempotency_key=known.idempotency_key,
        deduplicated=True,
        original_at_ms=known.created_at_ms,
        repeat_advice=advice_for_duplicate(conn, incoming.intent, known, incoming.proposer) if repeatable else "",
    )
