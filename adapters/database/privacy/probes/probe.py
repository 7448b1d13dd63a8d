"""A column that a statement looks into, and the secrets that its rows were found to hold."""

import json
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from adapters.database.connection.session import Row
from adapters.database.privacy.probes.uses import Depth, Use
from adapters.database.privacy.relations import StoredTable
from adapters.database.statement.columns import Reference
from adapters.database.statement.json_paths import Path

ColumnName = tuple[str, str, str]
_SIMPLE_STEP: Final = re.compile(r"[\w .-]*")


@dataclass(frozen=True)
class SecretValue:
    """A value with a secret, the `identity` of its row, and the name of its `setting` if it has one."""

    identity: str
    setting: str
    text: str = field(repr=False)
    masked: str

    def differs_at(self, path: Path) -> bool:
        """Whether a secret may be in this member of the document, or around it."""
        try:
            return not path or _differs(self._documents[0], self._documents[1], path)
        except ValueError, RecursionError:
            return True

    @cached_property
    def _documents(self) -> list[Any]:
        return [json.loads(text, object_pairs_hook=_Members) for text in (self.text, self.masked)]


class _Members(list[tuple[str, Any]]):
    """An object. It keeps the members that repeat a key, because the databases differ in which one they take."""


def _differs(real: Any, masked: Any, path: Path) -> bool:
    """Where a database may resolve a step in more than one way, try each."""
    if real == masked:
        return False
    is_alike = isinstance(real, list) and type(real) is type(masked) and len(real) == len(masked)
    if not (path and is_alike):
        return True
    step = path[0].casefold()
    if not isinstance(real, _Members):  # an earlier statement can shift the elements
        return any(_differs(*pair, path[1:]) for pair in zip(real, masked, strict=True)) if step else False
    if step.isdigit():  # MySQL takes an object for an array of one
        return True
    return any(_member_differences(real, masked, step, path[1:]))


def _member_differences(real: _Members, masked: _Members, step: str, rest: Path) -> Iterator[bool]:
    for (key, value), (masked_key, masked_value) in zip(real, masked, strict=True):
        if key.casefold() == step:
            yield _differs(value, masked_value, rest)
        elif key != masked_key or not _SIMPLE_STEP.fullmatch(step) or (rest and key.casefold().startswith(f"{step}.")):
            yield (key, value) != (masked_key, masked_value)  # the parser may have split or unescaped the path


@dataclass
class Probe:
    """A column at one reference to its table, and what the rows hold that the statement can reach.

    Attributes:
        reference: None if the statement was not understood.
        name_column: The column that names its values, in a table of settings.
        identity: The expression by which its rows are told apart. It can be empty.
        condition: What the reachable rows meet. It can be empty.
        is_survey: It has no uses, and only finds out whether a function or the statistics can return a secret.
        is_holder: Secrets have been seen in the column, in any row.
        has_failed: The rows could not be read.
        has_all_rows: All reachable rows were read.
        is_complete: All reachable rows were read that show a sign of a secret.
        is_ambiguous: A shadow cannot mask the rows that have secrets, and only those.
        hides_words: Its values have parts in which the database's patterns cannot find a secret.
        visible: The values of the rows that were read, with their masks.
    """

    table: StoredTable
    column: str
    uses: Collection[Use]
    reference: Reference | None
    can_shadow: bool
    name_column: str = ""
    identity: str = ""
    condition: str = ""
    rows: Sequence[Row] = field(default=(), repr=False)
    is_survey: bool = False
    is_holder: bool = False
    has_failed: bool = False
    has_all_rows: bool = True
    is_complete: bool = True
    is_ambiguous: bool = False
    hides_words: bool = False
    secrets: list[SecretValue] = field(default_factory=list)
    visible: list[str] = field(default_factory=list)

    @property
    def name(self) -> ColumnName:
        """The column with its schema and table."""
        return (*self.table.name, self.column)

    @property
    def label(self) -> str:
        """The column as messages name it."""
        return ".".join(self.name[1:])

    @property
    def is_suspect(self) -> bool:
        """Whether rows that were not read are likely to have secrets."""
        return self.is_holder or bool(self.name_column)

    @property
    def is_unsearchable(self) -> bool:
        """Whether a use looks into rows that neither Remit nor the database has searched."""
        return self.hides_words and not self.is_complete and bool(self.uses_from(Depth.PROBED))

    def uses_from(self, depth: Depth) -> list[Use]:
        """Return the uses of at least this depth."""
        return [use for use in self.uses if use.depth >= depth]

    def exposed_by(self, depth: Depth) -> Iterator[SecretValue]:
        """Yield the values whose secrets a use of at least this depth reaches."""
        paths = {use.path for use in self.uses_from(depth)}
        return (value for value in self.secrets if any(map(value.differs_at, paths)))
