"""Finds what the latest writes to a site's articles recorded in their receipts, at a bounded cost."""

from collections.abc import Collection
from typing import Final

from sqlalchemy import Connection, Subquery, func, select, text

from execution.core.command import parse_receipt
from execution.core.states import EffectClass
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands.registry import ROOTS, C

SITE_WRITES_MAX: Final = 1_000
"""Up to this many writes of a site are all searched, however many other commands have run since."""
RECENT_COMMANDS_MAX: Final = 2_000
"""No index orders a site's writes by time, so a busier site's are taken from this many of the newest commands."""


def latest_receipt_values(conn: Connection, tenant: str, site: str, keys: Collection[str]) -> dict[str, object]:
    """Return the value of each key in the latest receipt that has it."""
    writes = _searched_writes(conn, tenant, site).c
    completed = select(writes.receipt).where(writes.completed_at_ms.is_not(None))
    latest = completed.order_by(writes.completed_at_ms.desc()).limit(1)
    values: dict[str, object] = {}
    for key in keys:
        receipt = conn.execute(latest.where(writes.receipt.contains(f'"{key}":', autoescape=True))).scalar()
        if receipt is not None:
            values[key] = parse_receipt(receipt).data.get(key)
    return values


def _searched_writes(conn: Connection, tenant: str, site: str) -> Subquery:
    of_site = (text(schema._ARTICLE_PIVOT), C.tenant == tenant, C.site == site)
    counted = select(C.site).where(*of_site).limit(SITE_WRITES_MAX + 1).subquery()
    writes = select(C.receipt, C.completed_at_ms)
    if conn.execute(select(func.count()).select_from(counted)).scalar_one() <= SITE_WRITES_MAX:
        return writes.where(*of_site).subquery()
    roots = select(C.command_id, C.site).where(C.tenant == tenant, ROOTS)
    recent = roots.order_by(C.created_at_ms.desc()).limit(RECENT_COMMANDS_MAX).subquery()
    recent_of_site = select(recent.c.command_id).where(recent.c.site == site)
    return writes.where(C.root_id.in_(recent_of_site), C.effect_class == text_constant(EffectClass.PIVOT)).subquery()
