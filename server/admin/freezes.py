"""What stands still on an operator's word, for whoever looks at the work that it stops."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from execution.policy.fence import scopes_of
from execution.store import authority
from execution.store.authority import FROZEN_ALL, Restriction, RestrictionKind
from execution.text.timestamps import spelt

if TYPE_CHECKING:
    from execution.core.command import Saga
    from server.app import Installation

_ONE: Final = "freeze:command:"


async def frozen(at: Installation) -> tuple[Restriction, ...]:
    """The freezes of more than one command, that of everything first."""
    return widest_first(await at.store.read(authority.restrictions))


def widest_first(found: Iterable[Restriction]) -> tuple[Restriction, ...]:
    """Of these, the freezes of more than one command."""
    wide = (each for each in found if each.kind is RestrictionKind.FREEZE and not each.scope.startswith(_ONE))
    return tuple(sorted(wide, key=lambda each: (each.scope != FROZEN_ALL, each.scope)))


async def stopping(at: Installation, saga: Saga) -> tuple[Restriction, ...]:
    """What lets nothing more of this command out, or not all of it: its own hold, and freezes of what it touches."""
    if saga.root.is_terminal:
        return ()
    scopes = {scope for row in saga.members for scope in scopes_of(saga.root, row.target_system)}
    found = await at.store.read(authority.restrictions)
    return tuple(each for each in found if each.kind is RestrictionKind.FREEZE and each.scope in scopes)


def in_words(scope: str) -> str:
    """What a restriction holds: `everything`, `site blog`."""
    _, _, held = scope.partition(":")
    kind, _, name = held.partition(":")
    return "everything" if kind == "all" else f"{kind} {name}"


def ending(scope: str) -> str:
    """What an operator types to end that freeze."""
    if scope.startswith(_ONE):
        return f"remit resume {scope.removeprefix(_ONE)}"
    return "remit freeze off" + ("" if scope == FROZEN_ALL else f" --scope {scope.partition(':')[2]}")


def since(found: Restriction) -> str:
    """Since when, on whose word and why."""
    return f"since {spelt(found.since_ms)}, by {found.by.removeprefix('operator:')}: {found.reason}"


def told(found: Restriction) -> str:
    """A sentence about it, and how it ends."""
    what = in_words(found.scope)
    return f"{what[0].upper()}{what[1:]} is frozen {since(found)}. `{ending(found.scope)}` ends that."
