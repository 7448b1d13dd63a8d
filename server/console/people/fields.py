"""The fields that the forms for people and bots share. A field that is left as it was changes nothing."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities.access_limits import AccessLimits
from execution.text.phrases import OptionName, parts_of
from server.configuration.roles import OperatorRole
from server.configuration.settings import OperatorSection
from server.exits import CommandFailed
from server.operations.access.limit_options import NEVER, TABLE_OPTION, UNTIL_OPTION, LimitOptions

ROLE_LABELS: Final = {
    OperatorRole.USE: "connect their own agents",
    OperatorRole.APPROVE: "approve other people's changes",
    OperatorRole.REPAIR: "stop and repair commands on any system",
    OperatorRole.AUDIT: "audit everything",
    OperatorRole.ISSUE: "manage people and give any access, as an administrator",
}
_OPTION_LABELS: Final = {TABLE_OPTION: "table limit", UNTIL_OPTION: "last day"}


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessFields:
    """The values of a form. `writes` is `all`, `tables` or `none`, and `last_day` is in the server's time zone."""

    roles: frozenset[OperatorRole] = frozenset()
    systems: tuple[str, ...] = ()
    has_all_systems: bool = False
    writes: str = "all"
    tables: tuple[str, ...] = ()
    last_day: str = ""

    @classmethod
    def of_form(cls, form: Mapping[str, str]) -> AccessFields:
        """Raises CommandFailed."""
        tables = (entry.strip() for entry in re.split(r"[,\n]", form.get("tables", "")))
        fields = cls(
            roles=frozenset(role for role in OperatorRole if form.get(f"role.{role}")),
            systems=tuple(sorted(name.removeprefix("system.") for name in form if name.startswith("system."))),
            has_all_systems=bool(form.get("all_systems")),
            writes=form.get("writes", ""),
            tables=tuple(filter(None, tables)),
            last_day=form.get("last_day", "").strip(),
        )
        if fields.writes not in ("all", "tables", "none"):
            raise CommandFailed(ErrorCode.USAGE, "Choose what agents may change.")
        if fields.writes == "tables" and not fields.tables:
            raise CommandFailed(ErrorCode.USAGE, "Name at least one table.")
        if fields.systems and fields.has_all_systems:
            raise CommandFailed(ErrorCode.USAGE, 'Choose either "All systems" or single systems.')
        return fields

    @classmethod
    def of_limits(cls, limits: AccessLimits) -> AccessFields:
        """Return the values that state these limits."""
        fields = cls()
        if limits.writes is not None:
            fields = cls(writes="tables" if limits.writes else "none", tables=limits.writes)
        if limits.until_s is None:
            return fields
        last_second = datetime.fromtimestamp(limits.until_s - 1, UTC).astimezone()
        return replace(fields, last_day=last_second.date().isoformat())

    @classmethod
    def of_person(cls, section: OperatorSection) -> AccessFields:
        """A limit on single tools or sites has no field, so such a person's form has no system chosen."""
        return replace(
            cls.of_limits(section.limits),
            roles=frozenset(section.roles),
            systems=tuple(sorted(section.systems or ())),
            has_all_systems=section.systems is None and section.intents is None and section.sites is None,
        )

    def require_systems(self) -> None:
        """An empty choice must not mean all systems, as it does on the command line. Raises CommandFailed."""
        if not (self.systems or self.has_all_systems):
            raise CommandFailed(ErrorCode.USAGE, "Choose at least one system.")

    def options_since(self, before: AccessFields) -> LimitOptions:
        """Return the options that turn the earlier limits into these."""
        until = None
        if self.last_day != before.last_day:
            until = self.last_day or NEVER
        if self.writes == "tables" and self.tables != before.tables:
            return LimitOptions(tables=self.tables, until=until)
        if self.writes == before.writes:
            return LimitOptions(until=until)
        return LimitOptions(read_only=self.writes == "none", all_tables=True, until=until)


def in_form_words(error: CommandFailed) -> CommandFailed:
    """Name the form's fields where an error names the command line's options."""
    message = ""
    for part in parts_of(error.message):
        if isinstance(part, OptionName):
            label = _OPTION_LABELS[part]
            message += label if message else f"The {label}"
        else:
            message += part
    return CommandFailed(error.code, message, error.fix)
