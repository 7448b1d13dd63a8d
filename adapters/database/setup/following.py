"""The part of setup that arranges for workers to follow migrations."""

import asyncio
from contextlib import aclosing
from typing import Any

from adapters.database.connection.client import Database
from adapters.database.privacy.identifiers import KINDS
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import HELD, NEW_SCHEMA, State, load_state
from adapters.database.setup.logins import has_own_logins
from adapters.database.setup.plan import Request, SetupError
from remit import ErrorCode, Rejected, Secret, Unavailable


def with_following(settings: Settings, request: Request, obstacle: str = "") -> tuple[Settings, list[str]]:
    """Decide whether workers follow migrations, and say so. Only the operator's own refusal is saved as False."""
    is_wanted = settings.follow_migrations if request.follow_migrations is None else request.follow_migrations
    if is_wanted is False:
        obstacle = "you chose --no-follow-migrations"
    elif settings.read_only:
        obstacle = "--read-only creates nothing in the database"
    elif settings.only or request.only:
        obstacle = "--only names all that agents get"
    elif settings.url and not has_own_logins(settings):
        obstacle = "it does not change the rights of existing logins"
    if obstacle and request.follow_migrations:
        raise SetupError(
            ErrorCode.USAGE, f"Remit cannot follow migrations, because {obstacle}.", "Remove --follow-migrations."
        )
    if obstacle:
        refusal = False if is_wanted is False else None
        note = f"Remit will not follow migrations, because {obstacle}. Run this command again after one."
        if settings.path and not (settings.only or request.only):
            note += " SQLite has no grants, so new tables are readable even before that, unless you use --only."
        return settings.model_copy(update={"follow_migrations": refusal, "granter_password": None}), [note]
    changes: dict[str, Any] = {"follow_migrations": True}
    note = "Remit will follow migrations: agents get new tables and columns within a minute, but no new secrets."
    if settings.url:
        changes["granter_password"] = settings.granter_password or Secret(request.new_password())
        note += f" The login {settings.granter} does that, and can only grant rights to the other two."
    return settings.model_copy(update=changes), [f"{note} To decline, add --no-follow-migrations."]


def with_followed_decisions(settings: Settings, saved: Settings | None) -> Settings:
    """Start from what workers have decided since the last setup, because they saw each rename by itself."""
    if saved is None or not saved.is_following:
        return settings
    try:
        state = asyncio.run(_stored_state(settings, saved))
    except Rejected, Unavailable:  # this run may be the one that repairs the login or the marker table
        return settings
    followed = state.decisions.applied_to(settings)
    leave_out = {name for name in followed.leave_out if followed.reason_for(name) != NEW_SCHEMA}
    # Setup limits what a worker can grant. So it decides about the columns that wait, and can now mask some.
    waiting = {name: reason for name in leave_out if (reason := followed.reason_for(name)).startswith(HELD)}
    if settings.mask_identifiers:
        leave_out -= {name for name, reason in waiting.items() if reason.endswith(KINDS)}
    reasons = tuple(entry.replace(f": {HELD}", ": may be private, as it is ") for entry in followed.reasons)
    return followed.model_copy(update={"leave_out": tuple(sorted(leave_out)), "reasons": reasons})


async def _stored_state(settings: Settings, saved: Settings) -> State:
    async with aclosing(Database(settings)) as client:
        return await load_state(client, saved)
