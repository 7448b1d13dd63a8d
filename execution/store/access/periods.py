"""Selects the operators' actions and the changes of access within a period."""

from sqlalchemy import Connection, select

from execution.store.access.changes import AccessChange
from execution.store.commands.acts import OperatorAct
from execution.store.schema import ACCESS_CHANGES, ACTS


def acts_between(conn: Connection, since_ms: int, until_ms: int) -> list[OperatorAct]:
    """Return the actions from `since_ms` up to, but not including, `until_ms`."""
    wanted = select(ACTS).where(ACTS.c.at_ms >= since_ms, ACTS.c.at_ms < until_ms)
    return [OperatorAct(**row._mapping) for row in conn.execute(wanted.order_by(ACTS.c.act_id))]


def changes_between(conn: Connection, since_ms: int, until_ms: int) -> list[AccessChange]:
    """Return the changes from `since_ms` up to, but not including, `until_ms`."""
    wanted = select(ACCESS_CHANGES).where(ACCESS_CHANGES.c.at_ms >= since_ms, ACCESS_CHANGES.c.at_ms < until_ms)
    return [AccessChange(**row._mapping) for row in conn.execute(wanted.order_by(ACCESS_CHANGES.c.change_id))]
