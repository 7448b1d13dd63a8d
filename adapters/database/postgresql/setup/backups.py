"""Keeps `pg_dump` working after setup.

It locks every table of the database, so a role that could dump before must be able to read the marker table. That table
holds copies of changed rows, so only a role that can read all rows of all tables gets it.
"""

import json
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.settings import MARKER_TABLE, Settings, quoted
from adapters.database.setup.logins import login_names
from adapters.database.setup.migration_tools import RAILS_TABLE
from adapters.database.setup.notes import name_list
from adapters.database.setup.survey import Relation

_HISTORY_TABLES_OF_DUMPING_TOOLS: Final = frozenset({"schema_migrations", "migrations"})
"""Several tools share these names, and some of them write a schema file with pg_dump."""

# The parameters are the marker's schema and the reader. Neither has to exist yet.
# The members of a group do not inherit its BYPASSRLS, so that counts only for a login.
DUMPING_ROLES: Final = f"""
WITH tables AS MATERIALIZED (
  SELECT c.oid, relnamespace, relowner, relrowsecurity, relforcerowsecurity,
    CASE WHEN relname <> '{MARKER_TABLE}' THEN 'application' WHEN nspname = $1::name THEN 'marker' ELSE 'other' END kind
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p') AND {USER_SCHEMAS}
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')),
readable AS NOT MATERIALIZED (
  SELECT r.oid AS role, kind, has_schema_privilege(r.oid, relnamespace, 'USAGE')
    AND has_table_privilege(r.oid, t.oid, 'SELECT')
    AND (NOT relrowsecurity OR (rolbypassrls AND rolcanlogin)
      OR (pg_has_role(r.oid, relowner, 'USAGE') AND NOT relforcerowsecurity)) AS is_readable
  FROM pg_roles r, tables t),
roles AS MATERIALIZED (
  SELECT oid, rolname,
    NOT EXISTS (SELECT FROM readable WHERE role = r.oid AND kind = 'application' AND NOT is_readable) AS reads_all,
    rolcanlogin AND EXISTS (
      SELECT FROM tables t WHERE kind = 'application' AND has_table_privilege(r.oid, t.oid, 'SELECT')) AS reads_some,
    NOT EXISTS (SELECT FROM readable WHERE role = r.oid AND kind = 'other' AND NOT is_readable) AS reads_other_markers,
    EXISTS (SELECT FROM readable WHERE role = r.oid AND kind = 'marker' AND is_readable) AS reads_marker
  FROM pg_roles r WHERE NOT rolsuper AND rolname !~ '^pg_|^remit_.*_(reader|writer)$'
    AND EXISTS (SELECT FROM tables WHERE kind = 'application')
    AND NOT EXISTS (SELECT FROM pg_roles g WHERE g.rolname = 'pg_read_all_data' AND pg_has_role(r.oid, g.oid, 'USAGE'))
    AND NOT EXISTS (SELECT FROM tables WHERE kind = 'marker' AND pg_has_role(r.oid, relowner, 'USAGE')))
SELECT coalesce(json_agg(json_build_object(
  'name', rolname, 'reads_all', reads_all, 'reads_other_markers', reads_other_markers, 'reads_marker', reads_marker,
  'is_readers', EXISTS (SELECT FROM pg_roles m WHERE m.rolname = $2::name AND pg_has_role(m.oid, r.oid, 'MEMBER')),
  'inherits_setup', pg_has_role(oid, current_user, 'USAGE'),
  'groups', ARRAY(SELECT g.rolname FROM roles g WHERE g.oid <> r.oid AND pg_has_role(r.oid, g.oid, 'USAGE'))
) ORDER BY rolname), '[]')::text FROM roles r WHERE reads_all OR reads_some OR reads_marker
"""  # noqa: S608 - only constants are inserted


@dataclass(frozen=True)
class Role:
    """A role that reads all of the application's tables or the marker table, or a login that reads some tables.

    Attributes:
        reads_other_markers: It reads the marker tables of other names. Their readers do not, and must not get this one.
        is_readers: It is Remit's reader or one of its groups.
        inherits_setup: It has the rights of the login that ran the query.
    """

    name: str
    reads_all: bool
    reads_other_markers: bool
    reads_marker: bool
    is_readers: bool
    inherits_setup: bool
    groups: list[str]


class Backups:
    """What the roles in the result of `DUMPING_ROLES` need.

    Args:
        will_own_marker: The login that ran the query is about to create the marker table.
        is_granting: Whoever runs the plan can grant rights on the marker table.
    """

    def __init__(
        self, found: str, settings: Settings, *, will_own_marker: bool = False, is_granting: bool = False
    ) -> None:
        self._settings = settings
        roles = [Role(**each) for each in json.loads(found)]
        roles = [each for each in roles if each.name != settings.writer]
        self._exposed = [each.name for each in roles if each.reads_marker and not each.reads_all]
        without_marker = [
            each
            for each in roles
            if not (each.reads_marker or each.is_readers) and not (will_own_marker and each.inherits_setup)
        ]
        own_logins = login_names(settings)
        self._partial = [each.name for each in without_marker if not each.reads_all and each.name not in own_logins]
        blocked = [each for each in without_marker if each.reads_all]
        granted = [each for each in blocked if is_granting and each.reads_other_markers]
        self._granted = _without_members(granted)
        self._blocked = _without_members([each for each in blocked if each not in granted])
        self._may_name_reader = not all(each.reads_other_markers for each in blocked)

    def statements(self) -> list[str]:
        """Return the grants that keep dumps working."""
        return self._grants(self._granted) if self._granted else []

    def problems(self) -> list[str]:
        """Name the roles whose dumps fail on the marker table."""
        if not self._blocked:
            return []
        grants = " ".join(f"{statement};" for statement in self._grants(self._blocked))
        caveat = " Omit any role through which another Remit name reads." if self._may_name_reader else ""
        return [
            f"pg_dump fails for {name_list(self._blocked)}, which can read all of your tables but not Remit's marker "
            f"table.{caveat} As the owner of that table, run: {grants}"
        ]

    def exposures(self) -> list[str]:
        """Name the roles that the marker table could show rows which they cannot read otherwise."""
        if not self._exposed:
            return []
        revoke = f"REVOKE SELECT ON {self._settings.marker} FROM {', '.join(map(quoted, self._exposed))};"  # noqa: S608 - names are quoted
        return [
            f"{name_list(self._exposed)} can read Remit's marker table, which holds copies of changed rows, but cannot "
            f"read all of your tables. Grant the missing tables, or run: {revoke}"
        ]

    def notes(self, relations: Sequence[Relation]) -> list[str]:
        """Say what setup does for dumps, and what the operator must do for restores and schema files."""
        settings = self._settings
        notes = self.problems() + self.exposures()
        if self._granted:
            notes.append(
                f"{name_list(self._granted)} can read all of your tables, and gets the marker table too, so that "
                "pg_dump keeps working."
            )
        roles = " ".join(f"CREATE ROLE {quoted(name)};" for name in login_names(settings))
        return [
            *notes,
            *self._exclusion_notes(relations),
            "Dumps will name Remit's logins and the owner of its schema. Before you restore one on a server that lacks "
            f"the logins, run: {roles}",
        ]

    def _exclusion_notes(self, relations: Sequence[Relation]) -> list[str]:
        """Name the dumps that must omit Remit's schema."""
        option = shlex.quote(f"--exclude-schema={self._settings.marker_schema}")
        tables = {each.name for each in relations}
        notes = []
        if self._partial:
            notes.append(f"If you run pg_dump as {name_list(self._partial)}, which cannot read all data, add: {option}")
        if RAILS_TABLE in tables:
            notes.append(f"If Rails writes a structure.sql, add this to structure_dump_flags: {option}")
        elif tables & _HISTORY_TABLES_OF_DUMPING_TOOLS:
            notes.append(f"If your migration tool writes a schema file with pg_dump, give it this option: {option}")
        return notes

    def _grants(self, names: list[str]) -> list[str]:
        roles = ", ".join(map(quoted, names))
        return [
            f"GRANT USAGE ON SCHEMA {quoted(self._settings.marker_schema)} TO {roles}",
            f"GRANT SELECT ON {self._settings.marker} TO {roles}",
        ]


def _without_members(roles: list[Role]) -> list[str]:
    """Prefer a group, so that a member which leaves it loses the marker table together with the other tables."""
    names = {each.name for each in roles}
    return [each.name for each in roles if names.isdisjoint(each.groups)]
