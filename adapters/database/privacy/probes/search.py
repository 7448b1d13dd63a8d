"""Finds the columns that a statement looks into, and the secrets in the rows that it can reach."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from sqlglot import exp

from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.probes.conditions import is_fixed, row_condition
from adapters.database.privacy.probes.indirect import probed_code, probed_statistics
from adapters.database.privacy.probes.probe import ColumnName, Probe, SecretValue
from adapters.database.privacy.probes.rows import ProbeRows, decoded
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.probes.uses import Depth, Use, uses_by_renaming, uses_of
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.privacy.relations import Reached, StoredTable
from adapters.database.privacy.secret_names import can_hold_secrets
from adapters.database.privacy.settings_tables import name_columns
from adapters.database.settings import Settings, quoted
from adapters.database.statement.columns import Reference, references
from adapters.database.statement.syntax import Node
from adapters.database.verdicts import Verdicts
from remit import CREDENTIAL_MASK

_JUDGED_CHARS_MAX: Final = 10_000_000
_ENTRY_CHARS: Final = 100
_ID_TYPE: Final = re.compile(r"\w*int(eger|\d)?\b|uuid", re.I)
_TABLE_OPTIONS: Final = frozenset({"this", "db", "catalog", "alias", "joins"})
_UNKNOWN_USE: Final = Use(Depth.PROBED, may_run_early=True)


class ProbeSearch:
    """Searches one database. `holders` has the columns in which secrets have been seen."""

    def __init__(self, settings: Settings, verdicts: Verdicts) -> None:
        self.holders: set[ColumnName] = set()
        self._settings = settings
        self._verdicts = verdicts
        self._sql = ProbeSql.of(settings.kind)()
        self._judged: dict[int, str | None] = {}
        self._judged_chars = 0
        self._scan_limits: dict[ColumnName, int] = {}

    def request(
        self, rounds: QueryRounds, reached: Reached, inspected: Inspected, earlier_holders: Collection[ColumnName]
    ) -> list[Probe]:
        """Return the probes with the rows that have arrived.

        Only `earlier_holders` widen a shadow's condition, so that its query does not change after the first round.
        """
        probes = []
        for probe in self._probes(reached, inspected):
            probe.is_holder = self._is_holder(probe, reached, self.holders)
            if not _is_worth_reading(probe, is_write=inspected.is_write):
                continue
            is_wide = probe.table.is_view or bool(probe.name_column)
            is_wide |= self._is_holder(probe, reached, earlier_holders) if probe.can_shadow else probe.is_holder
            probe.identity = self._identity(probe) if probe.can_shadow else ""
            probe.condition = self._condition(probe, inspected, is_wide=is_wide)
            probes += [probe, *_of_excluded_rows(probe)]
        probes += self._surveys(reached, inspected)
        for probe in probes:
            ProbeRows(self._sql, rounds, probe).read(self._scan_limits)
        return probes

    def judge(self, probes: Sequence[Probe], known: KnownSecrets, inspected: Inspected) -> bool:
        """Find the secrets in the rows of the last `request`. Return True if what it learned may change the next."""
        origins = known.origins
        earlier = len(self.holders)
        for probe in probes:
            name = probe.column.lower()
            may_be_copy = probe.table.is_view and (name in origins.sources or name not in origins.stored)
            masker = replace(probe.table.masker(probe.column), known=known, may_be_copy=may_be_copy)
            shown: dict[str, set[str]] = {}
            for identity, setting, content in self._values(probe):
                shown.setdefault(identity, set()).add(self._add_value(probe, masker, identity, setting, content))
            if probe.secrets:
                has_key = not probe.table.is_view and probe.table.keys.get(probe.column) != "primary"
                is_unique = probe.has_all_rows or bool(probe.identity and has_key)
                probe.is_ambiguous = not is_unique or any(len(shown[value.identity]) > 1 for value in probe.secrets)
                self.holders.add(probe.name)
            for row in inspected.pending.get(quoted(*probe.table.name), {}).values():
                self._add_pending(probe, replace(masker, may_be_copy=True), row)
        return len(self.holders) > earlier

    def _values(self, probe: Probe) -> Iterator[tuple[str, str, str | bytes]]:
        """Yield the identity, the setting's name and the content of each row that was read."""
        type_name = probe.table.types[probe.column]
        for identity, setting, text in dict.fromkeys(tuple(row[:3]) for row in probe.rows):
            probe.hides_words |= self._sql.hides_words(decoded(text), type_name)
            yield decoded(identity), decoded(setting), self._sql.content(text or "", type_name)

    def _add_pending(self, probe: Probe, masker: Masker, row: Mapping[str, object]) -> None:
        """An earlier call of a plan can bring a secret into the rows that the statement reaches."""
        setting, text = (row.get(name) for name in (probe.name_column, probe.column))
        if isinstance(text, str):
            self._add_value(probe, masker, "", setting if isinstance(setting, str) else "", text)

    def _add_value(self, probe: Probe, masker: Masker, identity: str, setting: str, content: str | bytes) -> str:
        """Bytes that are no text are judged as a read shows them, and have no part that could be kept."""
        try:
            text = content if isinstance(content, str) else content.decode()
        except UnicodeDecodeError as error:
            text = f"\\x{error.object.hex()}"
            masked = text if self._masked(masker, text, setting) == text else CREDENTIAL_MASK
        else:
            masked = self._masked(masker, text, setting)
        probe.visible.append(masked)
        if masked != text:
            probe.secrets.append(SecretValue(identity, setting, text, masked))
        return masked

    def _masked(self, masker: Masker, text: str, setting: str) -> str:
        """A value is not judged again, unless its masked form has a secret that became known since."""
        digest = hash((text, setting, masker.may_be_copy, masker.has_elements))
        masked = self._judged.get(digest) or text
        if not text or (digest in self._judged and not masker.known.may_be_in(masked)):
            return masked
        masked = masker.value(text, [setting] if setting else ())
        if self._judged_chars > _JUDGED_CHARS_MAX:
            self._judged.clear()
            self._judged_chars = 0
        self._judged[digest] = None if masked == text else masked
        self._judged_chars += _ENTRY_CHARS + len(self._judged[digest] or "")
        return masked

    def _probes(self, reached: Reached, inspected: Inspected) -> Iterator[Probe]:
        tables = [*reached.named, *reached.views]
        if not tables:
            return
        trees = inspected.trees
        for table in tables:
            name = table.name[1].lower()
            is_column = name in table.lower_names  # such a name is lost as a column
            if trees is None or (name in inspected.lost_names and not is_column):
                for column in self._searched(table):
                    name_column = self._name_column(table, column)
                    yield Probe(table, column, [_UNKNOWN_USE], None, can_shadow=False, name_column=name_column)

        def columns_of(node: Node) -> Collection[str]:
            table = table_of(node, tables)
            return [*table.columns, *self._sql.system_columns] if table else ()

        for tree in trees or ():
            for reference in references(tree, columns_of, self._settings.kind):
                own = table_of(reference.node, tables)
                assert own is not None
                yield from self._probes_at(reference, own, inspected)

    def _probes_at(self, reference: Reference, table: StoredTable, inspected: Inspected) -> Iterator[Probe]:
        trees = inspected.trees or []
        can_shadow = not (inspected.is_write or reference.is_matched) and _is_replaceable(reference.node)
        for column in self._searched(table):
            uses = uses_of(trees, reference, column.lower())
            if column.lower() in inspected.lost_names:
                uses.add(_UNKNOWN_USE)
            name_column = self._name_column(table, column)
            if name_column and not inspected.is_write and not _has_names(reference, name_column):
                uses = {replace(use, depth=Depth.WHOLE) if use.depth is Depth.SHOWN else use for use in uses}
            if name_column and inspected.is_write:
                uses.update(uses_by_renaming(reference, column.lower(), name_column.lower()))
            if column in table.keys and column not in self._name_columns(table):
                # Joins need the real values of a key, and its index shows their order.
                uses = {use for use in uses if use.depth is Depth.PROBED or use.replacements}
            if uses:
                yield Probe(table, column, uses, reference, can_shadow, name_column)

    def _surveys(self, reached: Reached, inspected: Inspected) -> Iterator[Probe]:
        code = probed_code(inspected, reached).values()
        described = probed_statistics(inspected, reached)
        for table in (*reached.named, *reached.others) if code or described else ():
            name = table.name[1]
            for column in self._searched(table):
                is_read = name in described or any(each.mentions(name) and each.may_use(name, column) for each in code)
                if is_read and (*table.name, column) not in self.holders:
                    yield Probe(table, column, (), None, False, self._name_column(table, column), is_survey=True)

    def _is_holder(self, probe: Probe, reached: Reached, holders: Collection[ColumnName]) -> bool:
        """Any column of a view may have the secrets of its tables."""
        tables = {each.name for each in (*reached.named, *reached.others)} if probe.table.is_view else set()
        return probe.name in holders or any(name[:2] in tables for name in holders)

    def _readable(self, table: StoredTable) -> list[str]:
        """Remit's own query must not test a column that a statement may not."""
        return [column for column in table.readable if (*table.name, column) not in self._verdicts.secret]

    def _searched(self, table: StoredTable) -> list[str]:
        """Return the columns whose values may have masked secrets."""
        pairs = self._name_columns(table)
        included = set(map(str.lower, self._settings.include))
        holds_anything = not (self._sql.enforces_types or table.is_view)
        texts = {name for name, type_name in table.types.items() if holds_anything or can_hold_secrets(type_name)}
        others = {name for name in texts if ".".join((*table.name, name)).lower() not in included}
        plain_keys = {name for name in table.keys if not can_hold_secrets(table.types[name])}
        wanted = pairs.keys() & texts | others - {*pairs.values(), *plain_keys}
        return [name for name in self._readable(table) if name in wanted]

    def _name_columns(self, table: StoredTable) -> dict[str, str]:
        """A read masks the value of a setting by its name, also if the value is binary."""
        texts = [name for name in table.readable if can_hold_secrets(table.types[name])]
        return name_columns(texts) | table.name_columns(self._verdicts)

    def _name_column(self, table: StoredTable, column: str) -> str:
        name = self._name_columns(table).get(column, "")
        return name if name and name in self._readable(table) else ""

    def _identity(self, probe: Probe) -> str:
        table = probe.table
        readable = self._readable(table)
        columns = [name for name in readable if table.keys.get(name) == "primary"]
        if table.is_full_text:
            columns = ["rowid"]
        if not columns:
            columns = [name for name in readable if name in table.keys or _ID_TYPE.match(table.types[name])]
        columns = [name for name in (*columns, probe.name_column) if name and name != probe.column]
        return self._sql.identity([quoted(name) for name in dict.fromkeys(columns)]) if columns else ""

    def _condition(self, probe: Probe, inspected: Inspected, *, is_wide: bool) -> str:
        """A test of a column without an index can take long, so an ordinary column's rows are chosen only by keys."""
        table = probe.table
        if probe.reference is None or inspected.trees is None:
            return ""
        closed = {probe.column, *self._name_columns(table)}
        usable = {
            name.lower(): name
            for name in self._readable(table)
            if name not in closed and (*table.name, name) not in self.holders and (is_wide or name in table.keys)
        }
        return row_condition(inspected.trees, probe.reference, usable)


def _is_worth_reading(probe: Probe, *, is_write: bool) -> bool:
    """A view can be slow, so it is not read for a mere join or sorting unless its tables have secrets."""
    if any(use.replacements or use.is_copy for use in probe.uses):
        return True
    if probe.is_suspect or any(use.names_secret for use in probe.uses):
        return bool(probe.uses_from(Depth.WHOLE if is_write else Depth.EQUATED))
    return bool(probe.uses_from(Depth.PROBED if probe.table.is_view else Depth.WHOLE))


def _of_excluded_rows(probe: Probe) -> Iterator[Probe]:
    """Yield the probe for the uses that may see the rows which the condition excludes.

    A shadow hides those rows, and only needs to know whether the column has secrets at all.
    """
    early = [use for use in probe.uses if use.may_run_early]
    if early and probe.condition and not (probe.can_shadow and probe.is_suspect):
        yield replace(probe, uses=() if probe.can_shadow else early, condition="", secrets=[], visible=[])


def _has_names(reference: Reference, name_column: str) -> bool:
    """Whether the names by which the values of settings are masked are in the result, or listed in the query."""
    items = [item.unalias() for item in reference.scope.expressions]
    is_shown = any(reference.owns(item) and item.name.lower() == name_column.lower() for item in items)
    return is_shown or any(row.is_star for row in reference.rows) or is_fixed(reference, name_column)


def table_of(node: Node, tables: Sequence[StoredTable]) -> StoredTable | None:
    """Prefer the spelling that the database takes, where names differ only in case."""
    if not isinstance(node.this, exp.Identifier):
        return None
    found = [
        table
        for table in tables
        if table.name[1].lower() == node.name.lower()
        and (table.name[0].lower() == node.db.lower() if node.db else table.is_visible)
    ]
    is_folded = not node.this.quoted and any(table.settings.kind == "postgresql" for table in found)
    spelling = node.name.lower() if is_folded else node.name
    return min(found, key=lambda table: table.name[1] != spelling, default=None)


def _is_replaceable(node: Node) -> bool:
    """A subquery cannot follow ONLY, or have an index hint."""
    has_options = any(value for key, value in node.args.items() if key not in _TABLE_OPTIONS)
    return not has_options and all("start" in part.meta for part in node.parts)
