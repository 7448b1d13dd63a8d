"""Admits the calls of a group: all are checked when the group is proposed, and each is inserted at its turn."""

from dataclasses import replace

from _remit.error_codes import ErrorCode
from execution.admission import groups, requests
from execution.admission.insertion import insert_command
from execution.admission.known_keys import repetition_key_suffix
from execution.admission.new_saga import (
    PlannedProposal,
)
from execution.admission.planner import Planner, business_key, load_history, load_previous
from execution.admission.precedence import superseded_commands
from execution.admission.schedules import check_approved_schedules
from execution.admission.spent_tokens import token_exhausted_error
from execution.catalog import Catalog, CatalogEntry, PreviousVersion
from execution.core.calls.requests import NamedRequest
from execution.core.command import Command
from execution.core.identity import fingerprint, generation_suffix
from execution.core.plans.groups import GroupLink
from execution.ports import Clock, IdGenerator
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.settings import EngineSettings
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.writer import Store


class CallIntake:
    """Plans and inserts a group's calls and undos. The group itself goes through `Intake`."""

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        clock: Clock,
        ids: IdGenerator,
        settings: EngineSettings,
        planner: Planner | None = None,
    ) -> None:
        self._store = store
        self._catalog = catalog
        self._clock = clock
        self._ids = ids
        self._windows = settings.windows
        self._planner = planner or Planner(store, catalog, clock)

    async def plan_calls(self, group: Proposal) -> tuple[PlannedProposal, ...]:
        """Plan and check every call of a group as if its turn had come."""
        planned, made = [], {}
        request = NamedRequest(key=group.request.key) if group.request else None
        for position, listed in enumerate(group.calls, start=1):
            call = replace(listed, proposal=replace(listed.proposal, request=request))
            intent = self._catalog.intents.get(call.proposal.intent)
            if intent is not None and intent.is_harmless:
                call = replace(call, proposal=groups.as_own_run(call.proposal, group.object_id, position))
            with groups.about_call(position):
                found = await self._plan_call(position, call, group)
            if isinstance(found, Command):
                made[position] = found
            else:
                planned.append(found)
        if made:
            raise groups.already_made_error(made, group.calls[0].proposer)
        if group.selected is None:  # its undos of one article have consecutive versions
            groups.check_distinct_keys(group.calls, planned)
        return tuple(planned)

    async def plan_call_at_turn(self, proposal: Proposal, proposer: Proposer, link: GroupLink) -> PlannedProposal:
        """Plan a group's next call or undo for `admit_call`. Raises IntakeRefused."""
        intent, proposal = await self._planner.identify(proposal, proposer, is_signed=True)

        def read_journal(conn: Connection) -> tuple[Command | None, PreviousVersion, str | None]:
            newest, previous = _key_history(conn, intent, proposal, proposer)
            return newest, previous, groups.repeat_at_turn(conn, intent, proposal, link, newest, previous)

        newest, previous, repeat_of = await self._store.hot(read_journal)
        incoming = await self._freeze_call(intent, replace(proposal, repeat_of=repeat_of), proposer, newest, previous)
        return replace(incoming, link=link, command_id=self._ids.new("cmd"))

    def admit_call(self, conn: Connection, incoming: PlannedProposal) -> None:
        """Insert a call in its group's transaction, which must hold `locks_to_admit`. Raises IntakeRefused.

        The group has already spent the call's use. Freezes and revocations stop the call at its fence.
        """
        intent, proposal, proposer = incoming.intent, incoming.proposal, incoming.proposer
        history = load_history(conn, intent, proposer.tenant, proposal, lock=True)
        if history.previous != incoming.previous or registry.find_by_key(conn, proposer.tenant, incoming.key.shown()):
            raise IntakeRefused(ErrorCode.BUSY, retryable=True)
        if proposal.request is None and proposal.repeat_of is None and _same_call_with_effect(conn, incoming):
            raise IntakeRefused(groups.KEY_TAKEN)
        if intent.admit is not None:
            intent.admit(conn, proposer.tenant, incoming.plan.params)
        superseded = superseded_commands(history, intent, proposal.version, self._catalog)
        check_approved_schedules(conn, incoming, superseded)
        if incoming.link is not None and incoming.link.is_under_rules:
            incoming = requests.with_commands_outside_plan(conn, incoming, incoming.link.group_id)
        decision = authority.find_decision(conn, proposer.decision_id)
        insert_command(conn, replace(incoming, superseded=superseded, decision=decision), self._clock, self._ids)

    async def _plan_call(self, position: int, call: GroupCall, group: Proposal) -> PlannedProposal | Command:
        """Return the planned call, or the command that has made it already."""
        proposer = call.proposer
        intent, proposal = await self._planner.identify(call.proposal, proposer)
        # A call belongs to the request of its plan, even if it repeats the command of another request.
        proposal = replace(proposal, request=call.proposal.request)

        def read_journal(conn: Connection) -> tuple[Command | None, PreviousVersion, str | None, bool]:
            decision = authority.find_decision(conn, proposer.decision_id) if call.uses else None
            if call.uses:  # the key of a sample value says nothing
                return None, PreviousVersion(), None, decision is not None and decision.risk_class == "high"
            newest, previous = _key_history(conn, intent, proposal, proposer)
            return newest, previous, groups.command_to_follow(conn, intent, proposal, newest, previous), False

        newest, previous, follows, high_risk = await self._store.hot(read_journal)
        repeat_of = follows or proposal.repeat_of
        if newest is not None and not follows:
            if repeat_of is None and (newest.command_id == call.repeats or groups.is_call_of(newest, group.repeat_of)):
                repeat_of = newest.command_id
            elif repeat_of in (None, newest.repeat_of):
                return newest
        async with self._planner.advise_on_conflict(intent, proposal, proposer):
            incoming = await self._freeze_call(
                intent, replace(proposal, repeat_of=repeat_of), proposer, newest, previous
            )
            high_risk = high_risk or intent.least(incoming.plan.params).risk == "high"
            groups.check_call_fits(position, call, incoming, high_risk=high_risk, is_work_undo=bool(group.selected))
            if repeat_of is not None and not follows:
                await self._store.hot(lambda conn: repetition_key_suffix(conn, newest, incoming))
        repeats = None if follows else repeat_of
        if repeats is None and proposal.request is not None and not call.uses:
            other = await self._store.hot(lambda conn: _same_call_with_effect(conn, incoming, incoming.plan.normal_key))
            if other is not None:
                requests.check_may_repeat(proposer, other)
                repeats = other.command_id
        return replace(incoming, repeats=repeats)

    async def _freeze_call(
        self,
        intent: CatalogEntry,
        proposal: Proposal,
        proposer: Proposer,
        newest: Command | None,
        previous: PreviousVersion,
    ) -> PlannedProposal:
        """Plan a call of a group as the generation after `newest`."""
        proposal, sha256 = await self._planner.with_content(proposal)
        proposal, plan = await self._planner.freeze(intent, proposal, proposer, sha256, previous)
        suffix = "" if newest is None else generation_suffix(newest.command_id)
        return PlannedProposal(
            proposal=proposal,
            proposer=proposer,
            intent=intent,
            key=replace(business_key(intent, proposal, proposer), generation=proposal.generation + suffix),
            fingerprint=fingerprint(proposal.arguments),
            content_sha256=sha256,
            previous=previous,
            plan=plan,
            windows=self._windows.before_pivot(intent.definition, proposal.site),
        )


def _same_call_with_effect(conn: Connection, call: PlannedProposal, normal_key: str = "") -> Command | None:
    """Return a command of another request that made the same call, unless making it again would duplicate nothing."""
    other = requests.other_with_same_values(conn, call.proposal, call.proposer, normal_key)
    return None if other is None or groups.has_no_effect(conn, call.intent, other) else other


def _key_history(
    conn: Connection, intent: CatalogEntry, proposal: Proposal, proposer: Proposer
) -> tuple[Command | None, PreviousVersion]:
    newest = registry.newest_generation(conn, proposer.tenant, business_key(intent, proposal, proposer).shown())
    return newest, load_previous(conn, intent, proposer.tenant, proposal)


def check_uses_for_calls(conn: Connection, checked: PlannedProposal, now_ms: int) -> None:
    """A group takes one use of the token and of the decision for each call."""
    proposer, decision, needed = checked.proposer, checked.decision, len(checked.calls)
    if needed < 2:
        return
    if decision is not None and decision.uses + needed > decision.uses_max:
        left = decision.uses_max - decision.uses
        detail = f"The plan has {needed} calls, and your access has {left} proposals left. Tell the user."
        raise IntakeRefused(ErrorCode.DECISION_EXHAUSTED, limit=decision.uses_max, detail=detail)
    limit = min(filter(None, (call.proposer.max_uses for call in checked.calls)), default=None)
    if limit is None or (left := limit - authority.token_uses(conn, proposer.issuer, proposer.token_id)) >= needed:
        return
    error = token_exhausted_error(conn, proposer, now_ms)
    if left > 0:
        later = ", or retry after `retry_after_s` seconds" if error.retryable and needed <= limit else ""
        error.retryable = bool(later)
        error.detail = f"The plan has {needed} calls, and the token has {left} proposals left. Split the plan{later}."
    raise error
