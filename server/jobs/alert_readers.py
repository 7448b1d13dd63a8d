"""Gives a person the part of an alert that they may see.

A plain `Alert` reaches only those who see everything, so a new kind of alert reveals nothing until it says how it is
divided. The part is built for each delivery, so that a retry follows the limits that apply then.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, fields, replace
from functools import partial
from typing import TYPE_CHECKING

from execution.ports.alerts import Alert
from execution.store.connection import Connection
from server.permissions.viewer import Viewer

if TYPE_CHECKING:
    from execution.store.writer import Store


@dataclass(frozen=True, slots=True, kw_only=True)
class _DividedAlert(Alert):
    build_part: Callable[[Viewer], Awaitable[Alert | None]] = field(compare=False, repr=False)


async def part_for(viewer: Viewer, alert: Alert) -> Alert | None:
    """Return what the person may see of the alert, or None if that is nothing. Raises StoreError."""
    if viewer.sees_all:
        return alert
    if not isinstance(alert, _DividedAlert):
        return None
    part = await alert.build_part(viewer)
    return None if part is None else replace(part, at_ms=alert.at_ms)


def divided(alert: Alert, build_part: Callable[[Viewer], Alert | None]) -> Alert:
    """Return the alert, of which a person with limits gets what `build_part` returns for them."""

    async def build(viewer: Viewer) -> Alert | None:
        return build_part(viewer)

    return _with_parts(alert, build)


def for_everyone(alert: Alert) -> Alert:
    """Return the alert, which tells of no command, system or person, for all readers."""
    return divided(alert, lambda _: alert)


def divided_by_journal(alert: Alert, store: Store, build_part: Callable[[Viewer, Connection], Alert | None]) -> Alert:
    """Like `divided`, for a part that is read from the journal."""
    return _with_parts(alert, lambda viewer: store.read(partial(build_part, viewer)))


def about_command(alert: Alert, store: Store, command_id: str) -> Alert:
    """Return the alert for those who may see this command."""
    return divided_by_journal(alert, store, lambda viewer, conn: alert if viewer.sees_id(conn, command_id) else None)


def about_commands[Item](
    store: Store,
    conn: Connection,
    items: Sequence[Item],
    command_id_of: Callable[[Item], str],
    build: Callable[[Connection, list[Item]], Alert],
) -> Alert:
    """Return the alert that `build` makes of the items. A person gets the one for those that they may see."""

    def build_part(viewer: Viewer, conn: Connection) -> Alert | None:
        visible = set(viewer.visible_among(conn, [command_id_of(each) for each in items]))
        own = [each for each in items if command_id_of(each) in visible]
        return build(conn, own) if own else None

    return divided_by_journal(build(conn, list(items)), store, build_part)


def _with_parts(alert: Alert, build_part: Callable[[Viewer], Awaitable[Alert | None]]) -> Alert:
    whole = {each.name: getattr(alert, each.name) for each in fields(Alert)}
    return _DividedAlert(**whole, build_part=build_part)
