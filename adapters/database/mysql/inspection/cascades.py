"""How a server carries out foreign keys, and the order in which it follows those of a DELETE."""

from collections import defaultdict
from dataclasses import dataclass
from typing import Final

from adapters.database.connection.session import Rows
from adapters.database.preview.deletion_order import Failure
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.references import References, overlaps
from remit import ErrorCode, Rejected

_DEPTH_MAX: Final = 15
CASCADE_VARIABLES: Final = (
    "SHOW SESSION VARIABLES WHERE Variable_name IN ('innodb_native_foreign_keys', 'enable_cascade_triggers', 'version')"
)
_FIRST_MARIADB_WITH_OTHER_NAMES: Final = 12


@dataclass(frozen=True)
class CascadeRules:
    """What differs between servers.

    Attributes:
        is_in_server: The server carries out cascades instead of InnoDB, as MySQL does from 9.6. They are then counted.
        fires_triggers: The rows that a cascade changes fire their triggers.
        has_known_order: The keys to a table are followed in the order of their names. MySQL 9.6 goes by their age,
            which the catalog does not have.
    """

    is_in_server: bool = False
    fires_triggers: bool = False
    has_known_order: bool = True

    @classmethod
    def of(cls, variables: Rows) -> CascadeRules:
        """Return the rules that apply to a session, from its result of `CASCADE_VARIABLES`."""
        values: dict[str, str] = dict(variables.rows)
        is_in_server = values.get("innodb_native_foreign_keys") == "OFF"
        version = values["version"].lower()
        has_other_names = "mariadb" in version and int(version.partition(".")[0]) >= _FIRST_MARIADB_WITH_OTHER_NAMES
        return cls(
            is_in_server=is_in_server,
            fires_triggers=is_in_server and values.get("enable_cascade_triggers") == "ON",
            has_known_order=not (is_in_server or has_other_names),
        )


def first_failure(references: References, rules: CascadeRules) -> Failure | None:
    """Return the key that stops a DELETE. Raises Rejected if its cascades are nested too deeply."""
    deletion = _Deletion(references)
    deletion.run()
    has_cascades = any(change.cause for change in references.changes)
    if deletion.has_reached_all and (rules.has_known_order or not has_cascades):
        return deletion.failure
    return next((Failure(references.conflict(*each), is_certain=False) for each in references.blocking()), None)


def _innodb_order(table: Table) -> list[ForeignKey]:
    """InnoDB takes the primary key and then each other index, and the keys to one index by their names."""
    indexes = [table.key, *table.uniques.values()]

    def position(key: ForeignKey) -> tuple[int, str]:
        matching = (n for n, index in enumerate(indexes) if index[: len(key.parent_columns)] == key.parent_columns)
        return next(matching, len(indexes)), f"{key.child[0]}/{key.name}"

    return sorted(table.referenced_by, key=position)


class _Deletion:
    """Deletes a statement's rows in turn, each with all that it causes, and checks each key when it is reached."""

    def __init__(self, references: References) -> None:
        self._references = references
        self._keys = {table: _innodb_order(table) for table in {change.table for change in references.changes}}
        self._begun: set[int] = set()
        self._deleted: set[int] = set()
        self._cleared: defaultdict[int, set[str]] = defaultdict(set)
        self.failure: Failure | None = None

    def run(self) -> None:
        for row in self._references.own_rows:
            if row not in self._begun:
                self._delete(row, 1)

    @property
    def has_reached_all(self) -> bool:
        """False if a reference holds only through a collation, as from `bob` to `Bob`."""
        return all(row in self._begun for row, change in enumerate(self._references.changes) if change.after is None)

    def _delete(self, row: int, depth: int) -> None:
        table = self._references.changes[row].table
        if depth > _DEPTH_MAX:
            problem = (
                f"The cascades reach {table.label} through more than {_DEPTH_MAX} levels, which the server rejects."
            )
            raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, f"{problem} Delete the deepest rows in an earlier statement.")
        self._begun.add(row)
        for key in self._keys[table]:
            for child in self._references.children(row, key):
                if child in self._deleted or overlaps(self._cleared[child], key.columns):
                    continue
                if key.on_delete == "set null":
                    self._cleared[child].update(key.columns)
                elif key.on_delete == "restrict":
                    self.failure = self.failure or Failure(self._references.conflict(key, row, child), is_certain=True)
                elif child not in self._begun:
                    self._delete(child, depth + 1)
        self._deleted.add(row)
