"""The part of admission that precedes the transaction: finding a proposal's intent, key, content and frozen plan."""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import Final
from weakref import WeakValueDictionary

from _remit.error_codes import ErrorCode
from execution.admission.history import ObjectHistory, load_object_history, load_object_state, load_previous_version
from execution.admission.new_saga import (
    ARTIFACT,
)
from execution.admission.precedence import next_version
from execution.admission.reads import with_base_version
from execution.admission.repeat_advice import ADVISED_CODES, add_repeat_advice
from execution.admission.requests import resolve_object, with_own_object
from execution.admission.stored_files import require_given_files, with_stored_files
from execution.catalog import Catalog, CatalogEntry, Plan, PreviousVersion
from execution.core.calls.attachments import REQUEST_ID
from execution.core.calls.objects import stored_objects
from execution.core.follow_up import ADDED_STEPS, SKIP_STEPS
from execution.core.identity import BusinessKey, workflow_id
from execution.core.root_kinds import UNDOES
from execution.ports import Clock
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import artifacts, given_files, registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.store.writer import Store

_VERSION_CONFLICTS: Final = frozenset(
    {ErrorCode.IDEMPOTENCY_CONFLICT, ErrorCode.ALREADY_PROPOSED, ErrorCode.STALE_VERSION}
)


class Planner:
    """Prepares single proposals and the calls of groups alike. `offload` runs an intent's planner in a thread."""

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        clock: Clock,
        offload: Callable[[Callable[[], Plan]], Awaitable[Plan]] | None = None,
    ) -> None:
        self._store = store
        self._catalog = catalog
        self._clock = clock
        self._offload = offload
        self._planner_locks = WeakValueDictionary[str, asyncio.Lock]()

    async def identify(
        self, proposal: Proposal, proposer: Proposer, *, is_signed: bool = False
    ) -> tuple[CatalogEntry, Proposal]:
        """Return the intent, and the proposal under the ID that the journal knows. Raises IntakeRefused.

        An existing object keeps its ID after `erasable` was changed, so that a retry still finds its command.
        A call that `is_signed` as part of a plan never moves to the object of another request.
        """
        intent = self.intent_of(proposal)
        if not _may_have_known_id(proposal):
            return intent, proposal
        read_journal = partial(self.with_known_id, proposal=proposal, caller=proposer, is_signed=is_signed)
        return intent, await self._store.hot(PrefetchingWork(read_journal))

    def intent_of(self, proposal: Proposal) -> CatalogEntry:
        """Return the proposal's intent. Raises IntakeRefused."""
        intent = self._catalog.intents.get(proposal.intent)
        if intent is None:
            raise IntakeRefused("unknown_intent", field="intent")
        return intent

    def with_known_id(
        self, conn: Connection, proposal: Proposal, caller: Proposer, *, is_signed: bool = False
    ) -> Proposal:
        """Return the proposal that `identify` does, in a snapshot that is already open."""
        if not _may_have_known_id(proposal):
            return proposal
        known = proposal
        if proposal.other_id and has_other_id(self.intent_of(proposal), proposal, caller.tenant, conn):
            known = replace(proposal, object_id=proposal.other_id, other_id="")
        if is_signed:
            return with_own_object(self._catalog, known, caller)
        return resolve_object(conn, self._catalog, known, caller)

    @asynccontextmanager
    async def advise_on_conflict(
        self, intent: CatalogEntry, proposal: Proposal, proposer: Proposer
    ) -> AsyncIterator[None]:
        """Add to a conflict the next free version, or the arguments of a deliberate repeat."""
        tenant = proposer.tenant
        try:
            yield
        except IntakeRefused as error:
            if error.field == REQUEST_ID:
                raise  # neither a new version nor `repeat_of` would help
            if error.code in _VERSION_CONFLICTS and intent.revised_by:
                workflow = workflow_id(tenant, intent.object_kind, proposal.site, proposal.object_id)
                await self._store.hot(partial(_suggest_version, error, intent.revised_by, tenant, workflow))
            if error.code in ADVISED_CODES and intent.tool is not None and not proposer.operator:
                await self._store.hot(partial(add_repeat_advice, error, intent, proposal, proposer))
            raise

    async def with_content(self, proposal: Proposal) -> tuple[Proposal, str]:
        """Load `payload_ref` if needed, and return the proposal with its content and the content's hash."""
        if proposal.content is not None:
            return proposal, hashlib.sha256(proposal.content).hexdigest()
        ref = proposal.payload_ref or ""
        sha256 = ref.removeprefix(ARTIFACT)
        if not ref.startswith(ARTIFACT):
            name = ref.removeprefix("artifact://")
            bound = await self._store.hot(lambda conn: artifacts.resolve_name(conn, name))
            sha256 = bound or ""
        found = await self._store.hot(lambda conn: artifacts.get(conn, sha256))
        if found is None or found.media_type == given_files.MEDIA_TYPE:
            raise IntakeRefused("payload_missing", field="payload_ref")
        return replace(proposal, content=found.content), sha256

    async def freeze(
        self, intent: CatalogEntry, proposal: Proposal, proposer: Proposer, sha256: str, previous: PreviousVersion
    ) -> tuple[Proposal, Plan]:
        """Load the files and the base version that the proposal names, and freeze its parameters."""
        proposal = await with_stored_files(self._store, proposal, intent.stored, proposer.principal)
        proposal = await with_base_version(self._store, proposal, proposer, self._clock.now_ms())
        plan = await self._run_planner(
            intent, _without_skipped_steps(intent, proposal), sha256, previous, proposer.principal
        )
        await require_given_files(self._store, plan.given_files, proposer, self._clock.now_ms())
        plan = self._with_added_steps(intent, proposal, plan)
        if original_id := plan.params.get(UNDOES):
            original = await self._store.hot(lambda conn: registry.find(conn, original_id))
            return proposal, replace(plan, objects=stored_objects(original) if original else ())
        return proposal, replace(plan, objects=intent.objects(proposal))

    def _with_added_steps(self, intent: CatalogEntry, proposal: Proposal, plan: Plan) -> Plan:
        """A call of a plan keeps the steps that its approver saw, whatever the site has by its turn."""
        if proposal.added_steps:
            return replace(plan, params={**plan.params, ADDED_STEPS: proposal.added_steps})
        if intent.added_steps is None or proposal.added_steps is not None:
            return plan
        if proposal.site not in self._catalog.added_steps.by_site and not proposal.arguments.get(SKIP_STEPS):
            return plan
        from execution.admission.added_steps import with_added_steps  # most sites have none

        return with_added_steps(self._catalog, intent.added_steps(), proposal, plan)

    async def _run_planner(
        self, intent: CatalogEntry, proposal: Proposal, sha256: str, previous: PreviousVersion, principal: str
    ) -> Plan:
        """Run one planner at a time per agent, so that slow rendering delays only its author."""
        if self._offload is None:
            return intent.plan(proposal, sha256, previous)
        async with self._planner_locks.setdefault(principal, asyncio.Lock()):
            return await self._offload(lambda: intent.plan(proposal, sha256, previous))


def _may_have_known_id(proposal: Proposal) -> bool:
    return bool(proposal.other_id or proposal.repeat_of or proposal.calls or proposal.request)


def _without_skipped_steps(intent: CatalogEntry, proposal: Proposal) -> Proposal:
    """That argument is no field of the article, so its planner does not get it."""
    if intent.added_steps is None or SKIP_STEPS not in proposal.arguments:
        return proposal
    return replace(proposal, arguments={name: each for name, each in proposal.arguments.items() if name != SKIP_STEPS})


def business_key(intent: CatalogEntry, proposal: Proposal, proposer: Proposer) -> BusinessKey:
    """Return the proposal's key, without the suffix of a repeat."""
    return BusinessKey(
        tenant=proposer.tenant,
        system="remit",
        operation=intent.operation,
        site=proposal.site,
        object_id=proposal.object_id,
        version=proposal.version,
        generation=proposal.generation,
    )


def load_history(
    conn: Connection, intent: CatalogEntry, tenant: str, proposal: Proposal, *, lock: bool = False
) -> ObjectHistory:
    """Return the earlier commands on the proposal's object."""
    whole = intent.definition.takes_down
    workflow = workflow_id(tenant, intent.object_kind, proposal.site, proposal.object_id)
    return load_object_history(conn, tenant, workflow, whole=whole, lock=lock)


def load_previous(conn: Connection, intent: CatalogEntry, tenant: str, proposal: Proposal) -> PreviousVersion:
    """Return the version that the proposal follows. Planning needs nothing else of the history."""
    workflow = workflow_id(tenant, intent.object_kind, proposal.site, proposal.object_id)
    return load_previous_version(conn, tenant, workflow, whole=intent.definition.takes_down)


def has_other_id(intent: CatalogEntry, proposal: Proposal, tenant: str, conn: Connection) -> bool:
    """Whether the journal knows the object by the ID that it has under the other `erasable` setting."""
    workflow = workflow_id(tenant, intent.object_kind, proposal.site, proposal.other_id)
    return proposal.other_id != proposal.object_id and bool(object_history.highest_version(conn, tenant, workflow))


def _suggest_version(error: IntakeRefused, argument: str, tenant: str, workflow: str, conn: Connection) -> None:
    """A version can follow a successful one. A revision only corrects a proposal that has not succeeded."""
    if argument != "version":
        error.field = argument
        if load_object_state(conn, tenant, workflow) is not None:
            error.detail = "A proposal with this key has already succeeded and cannot be changed. Tell the user."
            return
        error.detail = f"This key was already proposed. A higher `{argument}` replaces that proposal."
    error.next_version = next_version(conn, tenant, workflow)
