"""Parses and describes limits on tables, writes and time, as the command line and the console take them."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from typing import TYPE_CHECKING, Any, Final

from _remit.error_codes import ErrorCode
from execution.text.phrases import OffPage, OptionName, Quotation, join_phrases, phrase, timestamp
from execution.text.timestamps import format_timestamp
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from capabilities.access_limits import AccessLimits
    from server.runtime.installation import Installation

NEVER: Final = "never"
TABLE_OPTION: Final = OptionName("--table")
UNTIL_OPTION: Final = OptionName("--until")
_YEARS_MAX: Final = 100
_UNIT_S: Final = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


@dataclass(frozen=True, slots=True)
class LimitOptions:
    """The options as they were given. None leaves a limit as it is."""

    read_only: bool | None = None
    tables: Sequence[str] | None = None
    until: str | None = None
    all_tables: bool = False

    @property
    def limits_writes(self) -> bool:
        """Whether they restrict what agents may change."""
        return bool(self.read_only or self.tables)

    @property
    def is_given(self) -> bool:
        """Whether any of them was given."""
        return bool(self.tables or self.all_tables) or self.read_only is not None or self.until is not None

    def changed_keys(self, at: Installation, systems: Collection[str] | None) -> dict[str, Any]:
        """Return the keys to set, and None for those to delete. `systems` is None for all. Raises CommandFailed."""
        if self.tables and (self.read_only or self.all_tables):
            other = "--read-only" if self.read_only else "--all-tables"
            raise _usage_error(f"--table and {other} cannot be combined.", "Remove one of the two options.")
        keys: dict[str, Any] = {}
        if self.all_tables:
            keys["tables"] = None
        if self.tables:
            keys |= {"tables": _qualified_tables(at, tuple(dict.fromkeys(self.tables)), systems), "read_only": None}
        elif self.read_only is not None:
            keys["read_only"] = self.read_only or None
        if self.until is not None:
            now_s = at.clock.now_ms() // 1000
            keys["until"] = None if self.until == NEVER else format_timestamp(parse_end_s(self.until, now_s) * 1000)
        return keys

    def new_keys(self, at: Installation, systems: Collection[str] | None) -> dict[str, Any]:
        """Return the keys of a new section. Raises CommandFailed."""
        return {key: value for key, value in self.changed_keys(at, systems).items() if value is not None}

    def limits(self, at: Installation, systems: Collection[str] | None) -> AccessLimits:
        """Return the limits of a new decision or token. Raises CommandFailed."""
        from server.configuration.limit_keys import limits_in

        return limits_in(self.new_keys(at, systems))


def parse_end_s(text: str, now_s: int) -> int:
    """Parse --until. A day is included, and a time without an offset is this machine's. Raises CommandFailed."""
    given = _option_with_value(UNTIL_OPTION, text)
    try:
        if re.fullmatch(r"[0-9]{1,6}[smhd]", text):
            end_s = now_s + int(text[:-1]) * _UNIT_S[text[-1]]
        elif re.fullmatch(r"[0-9]{4}-[0-9]{2}-[0-9]{2}", text):
            end_s = int(datetime.combine(date.fromisoformat(text) + timedelta(days=1), time()).timestamp())
        elif re.match(r"[0-9]{4}-[0-9]{2}-[0-9]{2}[T ]", text):
            end_s = int(datetime.fromisoformat(text).timestamp())
        else:
            raise ValueError(text)
    except ValueError, OverflowError, OSError:
        fix = "Use a duration such as 7d, a day such as 2030-01-31, or a time such as 2030-01-31T18:00Z."
        raise _usage_error(phrase("Invalid {given}.", given=given), fix) from None
    if end_s <= now_s:
        problem = phrase("{given} is not in the future.", given=given)
        raise _usage_error(problem, "Use a later day, or a duration such as 7d.")
    if end_s > now_s + _YEARS_MAX * 366 * 86_400:
        problem = phrase("{given} is more than {years} years away.", given=given, years=_YEARS_MAX)
        raise _usage_error(problem, "Use an earlier day.")
    return end_s


def describe_limits(limits: AccessLimits) -> str:
    """Return, for example, `read-only, until 2030-01-31T18:00:00Z`, or "" without limits."""
    parts = []
    if limits.writes is not None:
        parts.append(f"changing only {', '.join(limits.writes)}" if limits.writes else "read-only")
    if limits.until_s is not None:
        parts.append(phrase("until {end}", end=timestamp(limits.until_s * 1000)))
    return join_phrases(parts, ", ")


def _qualified_tables(at: Installation, given: Sequence[str], systems: Collection[str] | None) -> list[str]:
    from capabilities.details import TABLES_MAX, is_table_name
    from server.configuration.system_limits import known_systems

    databases = [name for name in systems_with_tables(at) if systems is None or name in systems]
    if not databases:
        fix = "Name one with --system, or add one with `remit wrap NAME --database URL`."
        raise _usage_error(
            phrase("{option} needs access to a database that accepts changes.", option=TABLE_OPTION), fix
        )
    if len(given) > TABLES_MAX:
        problem = phrase("{option} takes at most {count} tables.", option=TABLE_OPTION, count=TABLES_MAX)
        raise _usage_error(problem, "Name fewer tables.")
    tables = set()
    for entry in given:
        option = _option_with_value(TABLE_OPTION, entry)
        system, table = entry.split(":", 1) if ":" in entry else (databases[0], entry)
        if ":" not in entry and len(databases) > 1:
            raise _usage_error(f'The table "{entry}" could be in {" or ".join(databases)}.', "Write SYSTEM:TABLE.")
        is_whole_system = table == "*" and system in (known_systems(at.config.settings) if systems is None else systems)
        if system not in databases and not is_whole_system:
            problem = phrase('In {option}, "{system}" is not a database of this access.', option=option, system=system)
            fix = phrase("Use one of: {names}.", names=Quotation(", ".join(databases)))
            raise _usage_error(problem, fix)
        if not is_table_name(table) or "," in table or ("*" in table and table != "*"):
            fix = phrase("Name one table in full{hint}.", hint=OffPage(", and repeat --table for others"))
            raise _usage_error(phrase("Invalid {option}.", option=option), fix)
        tables.add(f"{system}:{table}")
    return sorted(tables)


def systems_with_tables(at: Installation) -> list[str]:
    """Return the systems whose changes can be limited to tables."""
    from execution.policy.write_limits import TABLES_FACT

    return [
        name
        for name, server in sorted(at.catalog.servers.items())
        if any(TABLES_FACT in (tool.facts_schema or {}).get("properties", ()) for tool in server.tools.values())
    ]


def _option_with_value(option: OptionName, value: str) -> str:
    return phrase('{option} "{value}"', option=option, value=Quotation(value))


def _usage_error(message: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)
