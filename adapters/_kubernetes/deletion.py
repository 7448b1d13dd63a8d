"""What the deletion of a pod adds to a write: a last check of its budgets, and a record of the place that it leaves."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import Final

from adapters._kubernetes._drafts import Draft, KubeCall
from adapters._kubernetes._fields import Object
from adapters._kubernetes._operations import Operation
from adapters._kubernetes._outcomes import result_of
from adapters._kubernetes._proposals import address_of
from adapters._kubernetes._requests import EvictionRefused
from adapters._kubernetes.budgets import BREAKS_BUDGET, within_budgets
from adapters._kubernetes.replacements import vacancy_of
from remit import Preview, Rejected, Result, Unavailable

EVICTION_TRIES_MAX: Final = 30
EVICTION_PAUSE_S: Final = 0.5


class Deletion(Operation):
    async def preview(self, call: KubeCall) -> Preview:
        """An approval despite a broken budget also holds once the budget has recovered."""
        preview = await super().preview(call)
        if preview.facts["kind"] == "Pod" and preview.former_state == preview.state:
            return replace(preview, former_state=preview.state | {BREAKS_BUDGET: True})
        return preview

    async def save(self, call: KubeCall) -> Object:
        saved = await super().save(call)
        draft = await super()._approved_draft(call)
        if draft.before is None or not draft.deletes_pod:
            return saved
        return saved | {"vacancy": await vacancy_of(call.client, draft.address, draft.before)}

    async def _approved_draft(self, call: KubeCall) -> Draft:
        return await within_budgets(call, await super()._approved_draft(call))

    async def _send(self, call: KubeCall) -> Result:
        """A budget's status lags behind its pods, so an eviction can be refused just after a pod became ready."""
        for _ in range(EVICTION_TRIES_MAX):
            try:
                return await self._as_stored(call, await super()._send(call))
            except EvictionRefused as refused:
                reason = str(refused)
            await asyncio.sleep(EVICTION_PAUSE_S)
        raise Rejected("conflict", reason)

    async def _as_stored(self, call: KubeCall, result: Result) -> Result:
        """An eviction's response does not say that the pod remains for its grace period."""
        if result.data["kind"] == "Pod":
            with suppress(Rejected, Unavailable):
                address = await address_of(call)
                return result_of(call, address, await call.client.read(address.path))
        return result
