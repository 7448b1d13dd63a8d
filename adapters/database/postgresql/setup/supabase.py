"""What differs on Supabase, where the highest login owns neither the `auth` nor the `storage` schema."""

import re
from collections.abc import Sequence
from typing import Any, Final

import psycopg

from adapters.database.setup.survey import Relation

POLICY_GRANTS: Final = (
    "coalesce(nullif(current_setting('supautils.policy_grants', true), '')::jsonb -> current_user::text, '[]')"
)
"""SQL for the JSON list of tables on which the login may manage policies without owning them."""
_DIRECT_HOST: Final = re.compile(r"db\.(\w+)\.supabase\.co")
_USER_COLUMNS: Final = ("id", "email", "created_at", "last_sign_in_at")


def is_highest_login(owner: psycopg.Connection[Any]) -> bool:
    """Whether this is Supabase's `postgres`. No administrator of the project can grant more than it can."""
    query = f"SELECT {POLICY_GRANTS} <> '[]' AND current_setting('is_superuser') = 'off'"
    return bool(owner.execute(query.encode()).fetchall()[0][0])


def view_advice(relations: Sequence[Relation]) -> str:
    """Say how agents can read a table in a schema that Supabase opens to no new login."""
    advice = (
        "Supabase lets no login do that. To let agents read one, create a view of the columns that they need, in a "
        "schema that your API does not expose, and run this again"
    )
    users = next((each for each in relations if each.label == "auth.users"), None)
    if users is None:
        return f"{advice}."
    columns = ", ".join(name for name in _USER_COLUMNS if name in users.columns)
    # OFFSET makes the view read-only. Writes through it would have the rights of its owner.
    view = f"CREATE VIEW agent_views.auth_users AS SELECT {columns} FROM auth.users OFFSET 0"  # noqa: S608 - constants
    return f"{advice}: CREATE SCHEMA agent_views; {view};"


def pooler_advice(host: str) -> str:
    """Return what to do if Supabase's direct host cannot be reached, or an empty string for any other host."""
    direct = _DIRECT_HOST.fullmatch(host.lower())
    if direct is None:
        return ""
    return (
        "Supabase's direct host has only an IPv6 address. On other networks, use the Session pooler string from the "
        f"project's Connect dialog. Its login is postgres.{direct[1]}, and its host ends in pooler.supabase.com."
    )
