"""Finds and describes the freezes and holds that block commands."""

from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING, Final

from execution.core.principals import PERSON
from execution.policy.people import intent_of
from execution.policy.restrictions import COPIED_OR_RESTORED
from execution.store.access import authority
from execution.store.access.authority import FROZEN_ALL, Restriction, RestrictionKind
from execution.text.phrases import ForAdministrator, Quotation, join_phrases, phrase, timestamp

if TYPE_CHECKING:
    from execution.core.command import SagaState
    from server.permissions.viewer import Viewer
    from server.runtime.installation import Installation

_ONE: Final = "freeze:command:"
_SYSTEM: Final = "freeze:system:"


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


def concerns(at: Installation, viewer: Viewer, scope: str) -> bool:
    """Whether the scope is that of a freeze which stops writes that the person may see in general."""
    if scope in (FROZEN_ALL, f"freeze:tenant:{at.tenant}"):
        return True
    return scope in _scopes_of_seen_systems(at, viewer)


def _scopes_of_seen_systems(at: Installation, viewer: Viewer) -> Iterator[str]:
    places = at.config.settings.grants()
    for intent in at.catalog.intents.values():
        name = intent_of(intent.definition.name)
        seen = [place for place in places.get(name.partition(".")[0], ()) if viewer.sees_place(name, place)]
        if seen:
            yield from (f"freeze:site:{place}" for place in seen)
            yield from (_SYSTEM + action.system for action in intent.definition.actions)
            yield from at.catalog.site_freezes(intent.object_kind)


def describe_effect(scopes: Collection[str]) -> str:
    """Say what a freeze with one of these scopes does."""
    sentences = ["Writes stop immediately, and reads are refused. Status checks continue."]
    if any(not scope.startswith(_SYSTEM) for scope in scopes):
        sentences.append("A freeze of everything or of a site also refuses new proposals.")
    if any(scope.startswith(_SYSTEM) for scope in scopes):
        sentences.append("Proposals for a single frozen system are still accepted, and run only after the freeze.")
    return " ".join(sentences)


def describe_scope(scope: str) -> str:
    """Describe a scope, for example `everything` or `site blog`."""
    _, _, held = scope.partition(":")
    kind, _, name = held.partition(":")
    match kind:
        case "all":
            return "everything"
        case "token":
            return f"token {name.rpartition(' ')[2]}"  # the issuer's URL comes before the ID
        case "decision":
            return f"access {name}"
        case "agent" | "client":
            return f"{kind} {name.partition(':')[2] or name}"
        case _:
            return f"{kind} {name}"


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
