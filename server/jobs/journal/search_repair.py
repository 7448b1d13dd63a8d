"""Brings the search index up to date with the work of an earlier release that kept running after the migration."""

from __future__ import annotations

from functools import partial
from typing import Final

from execution.store.maintenance.erased import list_erasures
from execution.store.objects import search_texts
from server.runtime.installation import Installation

_ERASURES_PER_TRANSACTION: Final = 200


async def repair_search_texts(at: Installation, since_ms: int) -> None:
    """Add the texts of commands that were accepted since that time, and remove what was erased."""
    for root_id in await at.store.read(partial(search_texts.unindexed_roots, tenant=at.tenant, since_ms=since_ms)):
        await at.store.transact(partial(search_texts.add_if_missing, root_id=root_id))
    erased = [each.sha256 for each in await at.store.hot(list_erasures) if each.at_ms >= since_ms]
    for first in range(0, len(erased), _ERASURES_PER_TRANSACTION):
        part = erased[first : first + _ERASURES_PER_TRANSACTION]
        await at.store.transact(partial(search_texts.refresh_owners, sha256s=part))
