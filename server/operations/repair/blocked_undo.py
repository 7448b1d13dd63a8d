"""Tells an operator which later commands stand in the way of an undo, and how to go on.

An agent's status does not get this, because those commands may be another agent's.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import Command, SagaState
from execution.core.states import State
from execution.outcome_events.requests import undone_command
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by
from execution.views.titles import command_title
from server.operations.history.later_changes import later_changes
from server.permissions.viewer import ADMINISTRATOR, Viewer
from server.runtime.installation import Installation

_NAMED_MAX: Final = 10
_NO_WAY_BACK: Final = "No undo clears the way, so ask the agent for a new change, or make it in WordPress."


@dataclass(frozen=True, slots=True, kw_only=True)
class BlockedUndo:
    """`later` has the newest commands that changed the same objects, newest first. `unnamed_count` counts the rest.

    `lasting` are in the way too, but no undo removes them.
    """

    original_id: str
    later: Sequence[Command]
    unnamed_count: int
    lasting: Sequence[Command] = ()
    titles: Mapping[str, str]

    def advice(self) -> str:
        """Return the next step, for the terminal."""
        again = f"`remit undo {self.original_id}`"
        if self.lasting:
            names = ", ".join(f"{each.command_id} ({_describe_origin(each)})" for each in self.lasting)
            return f"Later commands have changed or use the same categories or tags: {names}. {_NO_WAY_BACK}"
        if not self.later:
            return (
                "Remit finds no later command in the way now, so the object may have been changed outside Remit. "
                f"Put the values back by hand, or revert that change and run {again} again."
            )
        steps = [f"`remit undo {each.command_id}` ({_describe_origin(each)})" for each in self.later]
        if self.unnamed_count:
            steps.append(f"and {self.unnamed_count:,} more")
        return (
            f"Later changes to the same objects are in the way. If they are wrong too, undo them in this order: "
            f"{', '.join(steps)}. Then run {again} again. To keep them, correct the values by hand."
        )


def _describe_origin(root: Command) -> str:
    if root.plan_id is None:
        return f"by {root.principal}"
    return f"by {root.principal}, in the plan {root.plan_id}"


async def find_blocked_undo(at: Installation, view: CommandView, viewer: Viewer = ADMINISTRATOR) -> BlockedUndo | None:
    """Return None unless the command is an undo that a later change has stopped, and the original still stands."""
    # The code has a suffix if the change came between the preview of a plan and one of its calls.
    if not view.done or not (view.error_code or "").startswith(CHANGED_SINCE):
        return None
    original_id, standing = await at.store.read(partial(_load_original, view.command_id))
    if not standing:
        return None
    later = await later_changes(at, standing)
    lasting: list[Command] = []
    if at.config.settings.site_intents():
        from server.operations.history.term_obstacles import term_obstacles  # a home without upkeep does not need it

        of_sites = [each for each in standing if _is_on_site(at, each.root)]
        others = await at.store.read(lambda conn: [registry.load_saga(conn, each.command_id) for each in later])
        found = await at.store.read(lambda conn: term_obstacles(conn, [*of_sites, *others] if of_sites else []))
        later = sorted([*later, *found.undoable], key=lambda each: each.completed_at_ms or 0, reverse=True)
        lasting = [each for each in found.lasting or ([] if later else found.suspects) if viewer.sees(each)][
            :_NAMED_MAX
        ]
    named = [each for each in later if viewer.sees(each)][:_NAMED_MAX]
    sagas = await at.store.read(lambda conn: [registry.load_saga(conn, each.command_id) for each in (*named, *lasting)])
    titles = {saga.root.command_id: command_title(saga) for saga in sagas}
    return BlockedUndo(
        original_id=original_id, later=named, unnamed_count=len(later) - len(named), lasting=lasting, titles=titles
    )


def _is_on_site(at: Installation, root: Command) -> bool:
    return root.saga_kind.writes_article or root.object_kind in at.config.settings.site_intents()


def _load_original(undo_id: str, conn: Connection) -> tuple[str, list[SagaState]]:
    """Return the command or plan that was to be undone, and those of its writes that have not been undone since."""
    original_id = undone_command(conn, registry.load_saga(conn, undo_id).root)
    if original_id is None:
        return "", []
    writes = registry.load_calls(conn, registry.load_saga(conn, original_id))
    return original_id, [each for each in writes if each.root.state is State.SUCCESS and not undone_by(conn, each.root)]
