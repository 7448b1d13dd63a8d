"""Asks a person about a command whose key has been used in a place that is no longer configured.

A place's name is part of every key, so a renamed place would run the same refund again. Remit cannot tell a rename from
the removal of a test system, so it does not refuse.
"""

from collections.abc import Sequence
from functools import partial

from execution.core.command import Command
from execution.core.identity import workflow_id
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.root_kinds import Role
from execution.engine.leased_saga import LeasedSaga
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.history import last_success_ms, roots_since_success
from execution.store.objects.places import places_with_commands
from execution.store.objects.undone import undone_by


async def former_place_warning(leased: LeasedSaga) -> str:
    """Return what the approver must know, or an empty string. A home without such a place needs no query."""
    root = leased.saga.root
    env = leased.env
    intent = env.catalog.intents.get(leased.definition.intent)
    if intent is None or intent.tool is None or intent.is_harmless or root.is_undo or root.role is Role.ADDED_STEP:
        return ""
    if root.site not in intent.places:
        return ""
    scope = (root.tenant, intent.operation)
    if scope not in env.used_places:
        env.used_places[scope] = await env.store.hot(lambda conn: places_with_commands(conn, *scope))
    former = [place for place in env.used_places[scope] if place not in intent.places]
    earlier = await env.store.hot(partial(_same_key_with_effect, root, former)) if former else None
    if earlier is None:
        return ""
    return (
        f'{earlier.command_id} had the same key in the place "{earlier.site}", which is no longer configured. '
        f'If that was renamed to "{root.site}", approving this does the same work again.'
    )


def _same_key_with_effect(root: Command, places: Sequence[str], conn: Connection) -> Command | None:
    if last_success_ms(conn, root.tenant, root.workflow_id):  # a person has decided, and this place has the history
        return None
    for place in places:
        workflow = workflow_id(root.tenant, root.object_kind, place, root.object_id)
        for earlier in roots_since_success(conn, root.tenant, workflow):
            saga = registry.load_saga(conn, earlier.command_id)
            has_sent = any(saga.effective_attempts(row.command_id) for row in saga.members)
            may_have_effect = outcome_of(saga) is Outcome.DONE or (has_sent and outcome_of(saga) is not Outcome.FAILED)
            if may_have_effect and undone_by(conn, earlier) is None:
                return earlier
    return None
