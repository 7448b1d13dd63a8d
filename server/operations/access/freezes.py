"""Finds and describes the freezes and holds that block commands."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from execution.core.principals import PERSON
from execution.policy.restrictions import COPIED_OR_RESTORED
from execution.store.access import authority
from execution.store.access.authority import FROZEN_ALL, Restriction, RestrictionKind
from execution.text.phrases import ForAdministrator, Quotation, join_phrases, phrase, timestamp

if TYPE_CHECKING:
    from execution.core.command import SagaState
    from server.runtime.installation import Installation

_ONE: Final = "freeze:command:"


async def active_freezes(at: Installation) -> tuple[Restriction, ...]:
    """Return the active freezes, global freeze first. Holds on single commands are excluded."""
    return freezes_widest_first(await at.store.read(authority.restrictions))


def freezes_widest_first(found: Iterable[Restriction]) -> tuple[Restriction, ...]:
    """Filter restrictions to freezes, global freeze first. Holds on single commands are excluded."""
    wide = (each for each in found if each.kind is RestrictionKind.FREEZE and not each.scope.startswith(_ONE))
    return tuple(sorted(wide, key=lambda each: (each.scope != FROZEN_ALL, each.scope)))


async def restrictions_blocking(at: Installation, saga: SagaState) -> tuple[Restriction, ...]:
    """Return the holds and freezes that block any step of this command, or a step that is added to it."""
    from server.operations.access.freeze_scopes import added_step_scopes, blocking_scopes  # a list does not need them

    if saga.root.is_terminal:
        return ()
    found = await at.store.read(authority.restrictions)
    if not found:
        return ()
    scopes = blocking_scopes(at, saga)
    scopes |= await at.store.read(lambda conn: added_step_scopes(at, conn, saga))
    return tuple(each for each in found if each.kind is RestrictionKind.FREEZE and each.scope in scopes)


def describe_scope(scope: str) -> str:
    """Describe a scope, for example `everything` or `site blog`."""
    _, _, held = scope.partition(":")
    kind, _, name = held.partition(":")
    return "everything" if kind == "all" else f"{kind} {name}"


def name_scope(at: Installation, scope: str) -> str:
    """Like `describe_scope`, with the names by which the other pages know a system."""
    kind, _, name = scope.partition(":")[2].partition(":")
    return describe_system(at, name) if kind == "system" else describe_scope(scope)


def describe_system(at: Installation, system: str) -> str:
    """Return `system shop`, or `refund (system till)` if people know it by the intents that write to it."""
    users = intents_using(at, system)
    return f"{', '.join(users)} (system {system})" if users else f"system {system}"


def intents_using(at: Installation, system: str) -> list[str]:
    """Return the configured intents that write to a system, unless it has the name of one."""
    configured = at.config.settings.intent
    if system in configured:
        return []
    own = (each for each in at.catalog.intents.values() if each.object_kind in configured)
    return sorted({each.object_kind for each in own if any(one.system == system for one in each.definition.actions)})


def lift_command(scope: str) -> str:
    """Return the command that lifts the freeze or hold."""
    if scope.startswith(_ONE):
        return f"remit resume {scope.removeprefix(_ONE)}"
    return "remit freeze off" + ("" if scope == FROZEN_ALL else f" --scope {scope.partition(':')[2]}")


def describe_origin(found: Restriction) -> str:
    """Describe when a restriction was set, by whom and why."""
    by = found.by.removeprefix(PERSON)
    return phrase("since {time}, by {by}: {why}", time=timestamp(found.since_ms), by=by, why=Quotation(found.reason))


def describe_freeze(found: Restriction) -> str:
    """Describe a freeze and how to lift it."""
    what = describe_scope(found.scope)
    fact = phrase("{what} is frozen {origin}.", what=what[0].upper() + what[1:], origin=describe_origin(found))
    step = f"To resume, run `{lift_command(found.scope)}`."
    if found.reason == COPIED_OR_RESTORED:
        step += " If Remit did not run after the copy was made, run `remit confirm-move` instead."
    return join_phrases((fact, ForAdministrator(step)))
