"""What previews and writes need to know about tables."""

import re
from abc import abstractmethod
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final, Literal, NamedTuple, Self

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.nested_values import has_elements
from adapters.database.privacy.samples import undecided_columns
from adapters.database.privacy.secret_names import can_hold_text, is_unreviewed_secret
from adapters.database.privacy.settings_tables import name_columns
from adapters.database.rows.catalog_queries import CatalogQueries
from adapters.database.settings import quoted
from adapters.database.statement.code_writes import CodeWrite
from adapters.database.tools import Action

Name = tuple[str, str]
Referential = Literal["no action", "restrict", "cascade", "set null", "set default"]
_DOCUMENT_TYPES: Final = ("json", "jsonb", "bytea", "uuid", "text[]", "character varying[]", "BLOB")
_BINARY_TYPES: Final = ("blob", "binary")
_CLOCK: Final = (
    r"(?:(?:now|(?:current|clock|statement|transaction)_timestamp|localtimestamp|current_date|timezone)\b"
    r"|(?:datetime|strftime|unixepoch|julianday|date)\s*\((?:'[^']*'\s*,\s*)?(?:'now|\)))"
)
_CONDITION: Final = r"\b(?:if|elsif|when|where|and|or|not)\b[\s(]*(?:\w+\.)?[\"`\[]?"
_STAMP: Final = re.compile(
    rf"({_CONDITION})?\b(\w+)[\"`\]]?\s*:?=\s*[(\s]*(?:{_CLOCK}|(?:old\.|new\.)\"?\2\"?\s*\+\s*1\b)", re.I
)
_TARGET: Final = r"\s+(?:only\s+)?(?:[^\s.(]+\.)?[\"`\[]?"
_INSERT: Final = r"\binto"
_DELETE: Final = r"\b(?:delete\s+from|truncate(?:\s+table)?)"
_BUILT_DELETE: Final = re.compile(rf"{_DELETE}{_TARGET}(?:%|'\s*\|\|)", re.I)
_WRITE: Final = r"\b(?:into|update|delete\s+from|truncate)"
_CALLS_OTHER_CODE: Final = re.compile(r"\b(?:perform(?!\s+pg_notify)|execute|call)\b", re.I)


@dataclass(frozen=True, kw_only=True)
class Column:
    """A column.

    Attributes:
        type: The declared type, or the affinity where columns have only that.
        base: The type without its length and domain.
        default: The SQL of its default, or an empty string.
        is_serial: The database numbers it.
        denied: Which of `insert` and `update` the writer may not do to it.
        closed_schemas: The schemas of its type on which the writer has no USAGE.
        is_masked: It is left out, but approvers see its values.
        is_unreviewed: It looks secret and setup has not seen it, or it may be generated from a secret. Its stored
            values are shown to nobody.
        on_update: The expression that the database stores whenever another column changes.
        collation: Its collation, where a value must name it to be compared as the column is.
        key_collation: The SQL name of the collation by which foreign keys to it are compared, if they must name it.
        is_invisible: An INSERT without a column list skips it.
        has_words: A trigger or the application fills it with the words of other columns, for a search.
    """

    name: str
    type: str
    base: str
    default: str
    is_text: bool
    is_hidden: bool
    is_required: bool
    is_generated: bool
    is_serial: bool
    denied: Collection[str] = ()
    closed_schemas: Collection[str] = ()
    is_masked: bool = False
    is_unreviewed: bool = False
    on_update: str = ""
    collation: str = ""
    key_collation: str = ""
    is_invisible: bool = False
    has_words: bool = False

    @property
    def is_derived(self) -> bool:
        """Whether it is computed from other columns."""
        return self.is_generated or self.has_words


@dataclass(frozen=True)
class Check:
    """A CHECK constraint. It is testable if it applies to every row, and depends on nothing but the row.

    Without `is_for_whole_row`, an update is tested only if it assigns one of the constraint's columns.
    """

    name: str
    condition: str
    is_testable: bool
    is_for_whole_row: bool = True


@dataclass(frozen=True)
class Comparison:
    """How a unique or foreign key compares its columns, which can differ from `=` on them.

    Attributes:
        collations: For each column, the SQL name of a collation, or an empty string for the column's own.
        nulls_are_equal: The key is declared NULLS NOT DISTINCT.
    """

    collations: Sequence[str] = ()
    nulls_are_equal: bool = False

    def collated(self, sql: str, position: int) -> str:
        """Return an expression for the column at this position with the key's collation."""
        collation = self.collations[position] if self.collations else ""
        return f"{sql} COLLATE {collation}" if collation else sql

    def condition(self, stored: str, given: str, position: int, *, may_be_null: bool) -> str:
        """Return the condition that a stored value equals a given one."""
        equal = f"{self.collated(stored, position)} = {given}"
        if self.nulls_are_equal and may_be_null:
            return f"({equal} OR ({stored} IS NULL AND {given} IS NULL))"
        return equal


@dataclass(frozen=True)
class ExpressionIndex:
    """A unique index that is partial or has expressions. `condition` selects its rows."""

    name: str
    keys: Sequence[str]
    condition: str
    collations: Sequence[str] = ()
    nulls_are_equal: bool = False

    @property
    def comparison(self) -> Comparison:
        """How it compares its keys."""
        return Comparison(self.collations, self.nulls_are_equal)


@dataclass(frozen=True, kw_only=True)
class ForeignKey:
    """A foreign key. `cleared` lists the columns that ON DELETE SET NULL or SET DEFAULT assigns."""

    child: Name
    columns: tuple[str, ...]
    parent: Name
    parent_columns: tuple[str, ...]
    cleared: tuple[str, ...]
    on_delete: Referential
    on_update: Referential
    is_deferred: bool
    name: str = ""


class UniqueKey(NamedTuple):
    """A unique key on plain columns."""

    columns: tuple[str, ...]
    comparison: Comparison

    def entry(self, row: Mapping[str, object]) -> tuple[str | None, ...] | None:
        """Return a row's values in the key, unless one is unknown, or is a null that equals nothing."""
        values: list[str | None] = []
        for name in self.columns:
            value = row[name]
            if isinstance(value, str):
                values.append(value)
            elif value is None and self.comparison.nulls_are_equal:
                values.append(None)
            else:
                return None
        return tuple(values)


class ColumnKey(NamedTuple):
    """A foreign key on one column."""

    child: Name
    column: str
    parent: Name
    parent_column: str


@dataclass(frozen=True, kw_only=True)
class Trigger:
    """A trigger or a rule.

    What its code seems to do only decides how sure a preview is. The write checks the real outcome.

    Attributes:
        columns: The columns of UPDATE OF.
        called_code: The source of everything that it runs, through any depth of function calls.
        is_instead: It is a rule that replaces the statement.
        is_conditional: It is a rule, or a trigger with WHEN, for some rows only.
        is_before_row: It runs before each row is written, and so can change or skip it.
        function: The OID of a PostgreSQL trigger's function.
        language: The language of that function.
        function_settings: Its SET clauses, one on a line.
        assigns: The only columns of its row that it can set, in lower case. None if the catalog cannot tell.
    """

    name: str
    kind: Literal["trigger", "rule"]
    actions: frozenset[str]
    columns: frozenset[str]
    code: str = field(repr=False)
    called_code: str = field(default="", repr=False)
    is_instead: bool = False
    is_conditional: bool = False
    is_before_row: bool = False
    function: int = 0
    language: str = ""
    function_settings: str = ""
    assigns: frozenset[str] | None = None

    @cached_property
    def stamps(self) -> frozenset[str]:
        """The names, in lower case, that it sets to the time or to the next version number."""
        names = (name.lower() for condition, name in _STAMP.findall(self.code) if not condition)
        return frozenset(filter(self.may_set, names))

    @cached_property
    def deletes_from(self) -> frozenset[str]:
        """The tables that it deletes from by name."""
        return frozenset(re.findall(rf"{_DELETE}{_TARGET}(\w+)", self._all_code, re.I))

    @property
    def builds_deletion(self) -> bool:
        """Whether it deletes from a table whose name it computes."""
        return _BUILT_DELETE.search(self._all_code) is not None

    @property
    def _all_code(self) -> str:
        return f"{self.code};{self.called_code}"

    def mentions(self, name: str) -> bool:
        """Whether its code contains this name."""
        return re.search(rf"(?<!\w){re.escape(name)}(?!\w)", self.code, re.I) is not None

    def may_set(self, column: str) -> bool:
        """Whether it may store a value in this column of the row that fires it."""
        if self.assigns is None:
            return self.mentions(column)
        return column.lower() in self.assigns

    def inserts_into(self, table: str) -> bool:
        """Whether it has an INSERT for this table."""
        return re.search(rf"{_INSERT}{_TARGET}{re.escape(table)}(?!\w)", self._all_code, re.I) is not None

    def writes(self, table: str) -> bool:
        """Whether its code has a write to this table."""
        return re.search(rf"{_WRITE}{_TARGET}{re.escape(table)}(?!\w)", self.code, re.I) is not None

    def may_write(self, table: str) -> bool:
        """Whether its code writes to this table, or calls code that might."""
        return self.writes(table) or _CALLS_OTHER_CODE.search(self.code) is not None


@dataclass(frozen=True, kw_only=True, eq=False)
class Table:
    """A table, or another relation.

    Attributes:
        label: Its name on pages and in rules.
        kind: `table`, or a noun such as `view`.
        root: The quoted name of the partitioned table that it belongs to, or its own.
        key: The primary key, or else a unique key without nulls.
        uniques: The columns of each unique key that is checked at once, by name.
        comparisons: How those keys compare values, by name. See `unique_keys`.
        rights: What the writer may do.
        policies: The SQL conditions that row security sets the writer, if it applies. The keys `select`, `update` and
            `delete` are for existing rows, and `insert` and `updated` are for new ones.
        is_filtered: Row security may hide some of its rows from the reader.
        reader_policies: The names of the policies that decide which rows the reader sees.
        is_inherited: Other tables inherit from it, so its keys do not cover all the rows that it shows.
        heirs: The quoted names of those tables.
        replaces_rows: A SQLite constraint has ON CONFLICT REPLACE.
        has_silent_cascades: A change that a foreign key makes to it fires no triggers.
        masker: Masks the credentials in its rows, if that is turned on.
        column_maskers: The same for the stored values of each column.
        recognized_name_columns: Those of `name_columns` that only the table's keys reveal.
    """

    schema: str
    name: str
    label: str
    kind: str
    root: str
    columns: Mapping[str, Column]
    key: tuple[str, ...]
    uniques: Mapping[str, tuple[str, ...]]
    references: tuple[ForeignKey, ...]
    referenced_by: tuple[ForeignKey, ...]
    triggers: tuple[Trigger, ...]
    rights: frozenset[str]
    comparisons: Mapping[str, Comparison] = field(default_factory=dict)
    has_row_security: bool = False
    is_inherited: bool = False
    heirs: tuple[str, ...] = ()
    replaces_rows: bool = False
    has_silent_cascades: bool = False
    checks: tuple[Check, ...] = ()
    expression_indexes: tuple[ExpressionIndex, ...] = ()
    policies: Mapping[str, str] = field(default_factory=dict)
    is_filtered: bool = False
    reader_policies: tuple[str, ...] = ()
    masker: Masker | None = None
    column_maskers: Mapping[str, Masker] = field(default_factory=dict)
    recognized_name_columns: Mapping[str, str] = field(default_factory=dict)

    @cached_property
    def name_columns(self) -> dict[str, str]:
        """If credentials are masked, its columns that hold the values of settings, each with the one for the names."""
        texts = [name for name in self.visible if can_hold_text(self.columns[name].base)]
        return name_columns(texts, self.recognized_name_columns) if self.masker else {}

    @cached_property
    def spelled_columns(self) -> dict[str, Column]:
        """The index that `Dialect.column` builds on its first use. If two columns have one spelling, the first wins."""
        return {}

    @cached_property
    def sql(self) -> str:
        """Its qualified and quoted name."""
        return quoted(self.schema, self.name)

    @cached_property
    def visible(self) -> tuple[str, ...]:
        """The columns that are not left out."""
        return tuple(name for name, column in self.columns.items() if not column.is_hidden)

    @cached_property
    def hidden(self) -> tuple[str, ...]:
        """The columns that are left out."""
        return tuple(name for name, column in self.columns.items() if column.is_hidden)

    @cached_property
    def automatic_stamps(self) -> tuple[str, ...]:
        """The columns that the database sets to the time when an update does not assign them."""
        return tuple(name for name, column in self.columns.items() if column.on_update)

    @cached_property
    def visible_key(self) -> tuple[str, ...]:
        """The key, unless a part of it is left out."""
        return self.key if set(self.key) <= set(self.visible) else ()

    @cached_property
    def unique_keys(self) -> dict[str, UniqueKey]:
        """The keys of `uniques`, each with its way to compare values."""
        return {name: UniqueKey(each, self.comparisons.get(name, Comparison())) for name, each in self.uniques.items()}

    def referred_as(self, key: ForeignKey) -> Comparison:
        """Return how a foreign key to this table compares values. The parent's collations decide that."""
        return Comparison(tuple(self.columns[name].key_collation for name in key.parent_columns))

    @property
    def can_lock(self) -> bool:
        """Whether the writer can lock its rows, for which PostgreSQL requires the right to update them."""
        return "update" in self.rights and self.policies.get("update") != "false"

    def conditions(self, action: Action) -> list[str]:
        """Return the row security conditions that can keep the writer from an action."""
        commands = ("select", action, "updated" if action == "update" else action)
        found = dict.fromkeys(self.policies.get(command, "true") for command in commands)
        return [condition for condition in found if condition != "true"]

    def fired_by(self, action: Action, columns: Collection[str] = ()) -> list[Trigger]:
        """Return the triggers and rules for an action. `columns` are those that an UPDATE assigns."""
        return [
            each
            for each in self.triggers
            if action in each.actions
            and (action != "update" or not each.columns or not each.columns.isdisjoint(columns))
        ]

    def stamped(self, triggers: Collection[Trigger]) -> dict[str, Trigger]:
        """Return the columns that these triggers set to the time or to a version number."""
        return {
            name: each
            for each in triggers
            for name in self.columns
            if name.lower() in each.stamps and name not in self.key
        }


def _with_privacy(table: Table, session: Session, known: KnownSecrets) -> Table:
    """Return the table with its masker, and with `is_masked` and `is_unreviewed` set in its columns."""
    settings = session.settings
    types = {name: column.base for name, column in table.columns.items()}
    may_have_secrets = settings.mask_credentials and any(map(can_hold_text, types.values()))
    clear = known.origins.clear_generated
    columns = {}
    for name, column in table.columns.items():
        place = (table.schema, table.name, name)
        is_document = column.base in _DOCUMENT_TYPES or column.base.endswith(_BINARY_TYPES)
        can_be_secret = not column.is_hidden and (column.is_text or is_document)
        is_unreviewed = can_be_secret and is_unreviewed_secret(settings, place, types)
        is_unreviewed |= place in session.verdicts.secret and not column.is_hidden
        is_unreviewed |= may_have_secrets and column.is_derived and not column.is_hidden and place not in clear
        columns[name] = replace(column, is_masked=settings.masks(*place), is_unreviewed=is_unreviewed)
    masker = Masker(settings.unmasked_names, known) if settings.mask_credentials else None
    recognized = session.verdicts.name_columns.get((table.schema, table.name), {})
    table = replace(table, columns=columns, masker=masker, recognized_name_columns=recognized)
    return replace(table, column_maskers=_column_maskers(table, masker, session) if masker else {})


def _column_maskers(table: Table, masker: Masker, session: Session) -> dict[str, Masker]:
    """A cascade, a label or a trigger can show a table that no sample has cleared, so each value is judged there."""
    keys = {*table.key, *(name for key in table.references for name in key.columns)}
    listed = [(table.schema, table.name, name, table.columns[name].base, name in keys) for name in table.visible]
    maskers = {
        name: replace(masker, may_be_copy=False, has_elements=has_elements(session.settings.kind, column.base))
        for name, column in table.columns.items()
    }
    for column in undecided_columns(session.settings, listed):
        name = column.name[2]
        if column.name not in session.verdicts.ordinary and name not in table.name_columns:
            maskers[name] = replace(maskers[name], stored_in=[column])
    return maskers


class Catalog(Part):
    """Loads tables on first use. It lives for one preview or write, so a changed schema is noticed.

    Attributes:
        writer: The name of the writer's role, if the database has roles.
        secrets: The values that its tables' maskers recognize.
        nullable_keys: The unique keys to use for tables that have no key. Set one before its table is loaded.
    """

    def __init__(self, writer: str = "") -> None:
        self.writer = writer
        self.secrets = KnownSecrets()
        self.nullable_keys: dict[Name, tuple[str, ...]] = {}
        self._tables: dict[Name, Table] = {}
        self.queries = CatalogQueries()

    @classmethod
    @abstractmethod
    async def open(cls, database: Database) -> Self:
        """Return an empty catalog. Call it outside a transaction."""

    def loaded(self) -> list[Table]:
        """Return the tables that have been used so far."""
        return list(self._tables.values())

    async def table(self, session: Session, name: Name) -> Table:
        """Return a table by its exact schema and name. Raises Rejected if it does not exist."""
        if name not in self._tables:
            loaded = await self._load(session, name)
            if not loaded.key and self.nullable_keys.get(name) in loaded.uniques.values():
                loaded = replace(loaded, key=self.nullable_keys[name])
            # Tables are compared by identity, and another coroutine may have loaded this one meanwhile.
            self._tables.setdefault(name, _with_privacy(loaded, session, self.secrets))
        return self._tables[name]

    async def hidden_views(self, session: Session) -> Mapping[str, str]:
        """Return, by name, the queries of the views whose code the reader cannot look up itself."""
        return {}

    @abstractmethod
    async def resolve(self, session: Session, names: Collection[Name]) -> dict[Name, Name]:
        """Return the exact names of those that are relations. A name without a schema has an empty one."""

    @abstractmethod
    async def single_column_keys(self, session: Session, schema: str) -> list[ColumnKey]:
        """Return the foreign keys on one column in a schema. One may stand for others of its name and target."""

    @abstractmethod
    async def unsafe_functions(
        self, session: Session, calls: Collection[str], fields: Collection[Name], views: Collection[Table]
    ) -> list[str]:
        """Return the functions that may write or use the writer's rights, in calls, `x.name` fields and views."""

    @abstractmethod
    async def written_by(self, session: Session, table: Table, trigger: Trigger) -> list[CodeWrite]:
        """Return the writes of a trigger and its functions, with their tables' exact names. Raises UnknownWrites."""

    @abstractmethod
    async def _load(self, session: Session, name: Name) -> Table: ...
