"""Row security in setup: which tables it filters for Remit's logins, and the policies that show them all rows."""

import json
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.postgresql.setup.supabase import POLICY_GRANTS
from adapters.database.settings import POLICY_SETTING, Settings, quoted
from adapters.database.setup.notes import name_list
from adapters.database.setup.plan import SetupError
from remit import ErrorCode

# $1 is the reader, which may not exist yet, and $2 is the name of Remit's policies.
SECURED_TABLES: Final = f"""
WITH policy AS (
  SELECT *, concat_ws(' ', pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid),
    (SELECT string_agg(prosrc, ' ') FROM pg_depend JOIN pg_proc f ON f.oid = refobjid AND f.tableoid = refclassid
      WHERE classid = 'pg_policy'::regclass AND objid = p.oid)) AS code
  FROM pg_policy p WHERE 0 = ANY (polroles) OR EXISTS (
    SELECT FROM pg_roles r, unnest(polroles) AS member
    WHERE rolname = $1::name AND CASE WHEN member <> 0 THEN pg_has_role(r.oid, member, 'USAGE') END)
)
SELECT coalesce(json_agg(found ORDER BY schema, name), '[]')::text FROM (
  SELECT nspname AS schema, relname AS name,
    pg_has_role(relowner, 'USAGE') OR {POLICY_GRANTS} ? (nspname || '.' || relname) AS is_owned,
    coalesce(bool_or(polname = $2::name), false) AS has_own_policy,
    coalesce(bool_or(polpermissive AND polcmd IN ('r', '*')), false) AS has_read_policy,
    coalesce(bool_or(polpermissive AND polcmd = '*' AND code IN ('true', 'true true')), false) AS is_open,
    coalesce(bool_or(NOT polpermissive), false) AS is_restricted, coalesce(string_agg(code, ' '), '') AS code
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN policy ON polrelid = c.oid
  WHERE relrowsecurity AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = $1::name AND rolbypassrls)
  GROUP BY nspname, relname, relowner) found
"""  # noqa: S608 - only a constant is inserted
_SETTING_READ: Final = re.compile(r"current_setting\s*\(\s*'(\w+\.[\w.]+)'", re.IGNORECASE)


@dataclass(frozen=True, kw_only=True)
class SecuredTable:
    """A table with row security, judged by the policies that apply to the reader.

    Attributes:
        is_owned: The connected login can create policies on it.
        is_open: A permissive policy allows everything.
        is_restricted: It has a restrictive policy, which no other policy lifts.
        code: The policies' expressions and the functions that they call.
    """

    schema: str
    name: str
    is_owned: bool
    has_own_policy: bool
    has_read_policy: bool
    is_open: bool
    is_restricted: bool
    code: str


class RowSecurity:
    """The result of `SECURED_TABLES`.

    Args:
        tables: The schema and name of each table that agents can use.
        trigger_tables: The other tables that the writer needs.
    """

    def __init__(
        self,
        document: str,
        settings: Settings,
        tables: Collection[tuple[str, str]],
        trigger_tables: Collection[tuple[str, str]] = (),
        *,
        is_administrator: bool = False,
    ) -> None:
        self._settings = settings
        self._all = [SecuredTable(**each) for each in json.loads(document)]
        self._used = [each for each in self._all if (each.schema, each.name) in tables]
        needed = [*self._used, *(each for each in self._all if (each.schema, each.name) in trigger_tables)]
        self._filtered = [each for each in needed if each.has_own_policy or not each.is_open]
        self._openable = [each for each in self._filtered if each.is_owned or is_administrator]

    @property
    def has_offer(self) -> bool:
        """Whether the operator can choose policies for Remit's logins, and has chosen nothing yet."""
        return bool(self._openable) and not (self._settings.all_rows or self._settings.policy_settings)

    def empty_tables(self) -> set[tuple[str, str]]:
        """Return the tables of which agents will see no row once the statements have run."""
        opened = set(self._openable) if self._settings.all_rows else set()
        return {(each.schema, each.name) for each in self._used if not each.has_read_policy and each not in opened}

    def without_own_policy(self) -> list[SecuredTable]:
        """Return the tables that need a policy to show all rows."""
        return [each for each in self._openable if not each.has_own_policy]

    def statements(self) -> list[str]:
        """Create the missing policies if the operator chose all rows, and otherwise drop any."""
        if self._settings.all_rows:
            return [self._policy(each) for each in self.without_own_policy()]
        name = quoted(self._settings.marker_schema)
        return [f"DROP POLICY {name} ON {quoted(each.schema, each.name)}" for each in self._all if each.has_own_policy]

    def notes(self) -> list[str]:
        """Say which rows agents will see once the statements have run, and what else the operator can choose."""
        if self._settings.all_rows:
            return self._notes_on_all_rows()
        notes = []
        if self._filtered:
            notes.append(f"Row security limits the rows of {_labels(self._filtered)} that Remit can read and change.")
        if self._settings.policy_settings:
            notes.append(
                f"Each transaction sets {name_list(self._settings.policy_settings)}. A query cannot change that, "
                "unless it can call a function or view of yours that does."
            )
        if unset := self._unset_settings():
            notes.append(f"Its policies read {name_list(unset)}. To fix a value, add --setting {unset[0]}=VALUE.")
        if self.has_offer:
            policies = "".join(f"\n  {self._policy(each)};" for each in self._openable)
            notes.append(f"To show all rows to Remit's two logins, add --all-rows, which also runs:{policies}")
        return notes

    def problems(self) -> list[str]:
        """Name the tables that agents cannot use as they are now."""
        problems = []
        if self._settings.all_rows:
            if added := [each for each in self._used if not each.is_open]:
                problems.append(
                    f"Row security hides rows of {_labels(added)}, although you chose all rows. "
                    "Run `remit wrap NAME --database URL` again as their owner, or with --leave-out for them."
                )
            return problems
        if empty := [each for each in self._used if not each.has_read_policy]:
            problems.append(
                f"Row security hides every row of {_labels(empty)} from agents. "
                "Run `remit wrap NAME --database URL` again with --all-rows, or with --leave-out for those tables."
            )
        if unset := self._unset_settings():
            problems.append(
                f"Row security policies read {name_list(unset)}, which Remit does not set. "
                f"Run `remit wrap NAME --database URL` again with --setting {unset[0]}=VALUE, or with --all-rows."
            )
        return problems

    def _notes_on_all_rows(self) -> list[str]:
        notes = []
        if self._openable:
            notes.append(f"Remit's own policies show its two logins all rows of {_labels(self._openable)}.")
        openable = set(self._openable)
        if foreign := [each for each in self._filtered if each not in openable and not each.has_own_policy]:
            notes.append(f"Row security still limits {_labels(foreign)}, because only the owner can add a policy.")
        if restricted := [each for each in self._used if each.is_restricted]:
            notes.append(f"Restrictive policies still limit {_labels(restricted)}.")
        return notes

    def _unset_settings(self) -> list[str]:
        """One setting is enough for a table, because policies often read several as alternatives."""
        fixed = {each.partition("=")[0].lower() for each in self._settings.policy_settings}
        read = (set(_SETTING_READ.findall(each.code.lower())) for each in self._filtered)
        return sorted({name for names in read if not names & fixed for name in names})

    def _policy(self, table: SecuredTable) -> str:
        settings = self._settings
        logins = f"{quoted(settings.reader)}, {quoted(settings.writer)}"
        target = quoted(table.schema, table.name)
        return f"CREATE POLICY {quoted(settings.marker_schema)} ON {target} TO {logins} USING (true)"


def with_row_choices(settings: Settings, all_rows: bool | None, policy_settings: Sequence[str]) -> Settings:
    """Add the operator's choices to the saved ones. `NAME=` removes a setting. Raises SetupError."""
    for each in policy_settings:
        if not POLICY_SETTING.fullmatch(each):
            problem = f'--setting needs NAME=VALUE, where NAME contains a dot. "{each.partition("=")[0]}" does not fit.'
            raise SetupError(
                ErrorCode.USAGE, problem, "Use the name that the policies read, as in --setting app.tenant=7."
            )
    values = dict(each.split("=", 1) for each in (*settings.policy_settings, *policy_settings))
    chosen = {
        "all_rows": settings.all_rows if all_rows is None else all_rows,
        "policy_settings": tuple(f"{name}={value}" for name, value in values.items() if value),
    }
    return settings.model_copy(update=chosen)


def _labels(tables: Iterable[SecuredTable]) -> str:
    return name_list(f"{each.schema}.{each.name}" for each in tables)
