"""Checks approved schedules ahead of their date, and opens a review for each one that would not be published."""

from dataclasses import dataclass
from functools import partial

from execution.audit.findings import ReviewOpener
from execution.catalog import Catalog
from execution.core.command import SagaState, parse_params
from execution.core.outcomes import Foreign
from execution.core.reviews.auditing import Discrepancy
from execution.core.run_time import run_time_ms
from execution.core.states import ApprovalState, EffectClass, ReviewKind
from execution.engine.observer import Observer
from execution.policy.approvers import approval_problem
from execution.policy.people import Approvers
from execution.store.commands import registry
from execution.views.waits.scheduled import is_reconfigured


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduleCheck:
    """Gives early warning only. The fence decides on the date, and a system that does not respond is not reported."""

    catalog: Catalog
    observer: Observer
    approvers: Approvers
    files: ReviewOpener

    async def run(self, tenant: str) -> None:
        """Check every approved command whose time has not come."""
        store, after = self.files.store, None
        wanted = registry.RootFilter(tenant=tenant, unfinished=True, scheduled=True)
        while True:
            roots, after = await store.read(partial(registry.page_of_roots, wanted=wanted, after=after))
            for root in roots:
                saga = await store.read(partial(registry.load_saga, root_id=root.command_id))
                code = await self._scheduled_command_problem(saga)
                if code is not None and (root.not_before_ms or 0) > self.files.clock.now_ms():
                    oddity = Discrepancy(kind=ReviewKind.LATE_FACT, facts={"code": code})
                    await self.files.ensure_review(root.command_id, root.command_id, oddity)
            if after is None:
                return

    async def _scheduled_command_problem(self, saga: SagaState) -> str | None:
        root, approval = saga.root, saga.approval_pending_or_given()
        definition = self.catalog.find(root.command_type, root.definition_version)
        if definition is None or root.ending or approval is None or approval.state is not ApprovalState.APPROVED:
            return None
        if approval_problem(approval, saga, self.approvers) is not None:
            return "schedule_approval_invalid"
        if await self._policy_changed(saga):
            return "schedule_policy_changed"
        if run_time_ms(approval) is not None:
            return None  # only publications have a lookup that shows a changed target
        pivot = next(row for row in saga.members if row.effect_class is EffectClass.PIVOT)
        lookup = await self.observer.look(saga, definition, pivot.command_id, parse_params(root.params)["plan"])
        return "schedule_target_changed" if lookup is not None and isinstance(lookup.sighting, Foreign) else None

    async def _policy_changed(self, saga: SagaState) -> bool:
        if not saga.kind.writes_article:  # other changes get a reminder at once
            return False
        return await self.files.store.read(partial(is_reconfigured, saga=saga, catalog=self.catalog))
