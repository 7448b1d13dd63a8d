"""Divides `WITH moved AS (DELETE ... RETURNING ...) INSERT INTO archive SELECT ... FROM moved` into its two writes.

Remit runs them one after the other in each batch, so the form also works where the database lacks it.
"""

# ruff: noqa: S608 (both statements are screened afterwards)

from dataclasses import dataclass
from typing import Final

from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.text import Fragment, tokenize
from remit import ErrorCode, Rejected

MOVE_FORM: Final = (
    "`WITH moved AS (DELETE FROM t WHERE ... RETURNING *) INSERT INTO archive SELECT * FROM moved`, "
    "with columns or expressions for either `*`"
)
_BEYOND_ONE_ROW: Final = frozenset({"select", "table", "over", "distinct"})


@dataclass(frozen=True)
class Move:
    """The parts of the statement.

    Attributes:
        deletion: The DELETE without its RETURNING list, which is `returned`.
        insertion: The INSERT up to its SELECT list, which is `selected`.
        alias: The name of the deleted rows in that list.
    """

    text: Fragment
    deletion: Fragment
    returned: Fragment
    insertion: Fragment
    selected: Fragment
    alias: Fragment

    def copying(self, dialect: Dialect, table: Table, rows: str) -> str:
        """Return an ordinary INSERT of rows of the table. `rows` follows FROM."""
        names = self._returned_names(dialect, table)
        # With a `*` beside `now()`, a preview could not tell which column is unknown.
        items = [", ".join(names) if names and _is_star(each) else str(each) for each in self.selected.split()]
        return f"{self.insertion} {', '.join(items)} FROM (SELECT {self.returned} FROM {rows}) AS {self.alias}"

    def _returned_names(self, dialect: Dialect, table: Table) -> list[str]:
        """Return nothing if an expression has no name."""
        names = []
        for item in self.returned.split():
            is_column = len(item) == 1 or (len(item) == 3 and item.at(1) == ".")
            if _is_star(item):
                names += [dialect.quoted(name) for name, column in table.columns.items() if not column.is_invisible]
            elif is_column or item.at(len(item) - 2) == "as":
                names.append(str(item[-1:]))
            else:
                return []
        return names


def _is_star(item: Fragment) -> bool:
    return item.at(len(item) - 1) == "*"


def parse_move(sql: str, kind: str) -> Move | None:
    """Return None unless the statement starts with a WITH query that deletes. Raises Rejected for another form."""
    if "returning" not in sql.lower():
        return None
    text = tokenize(sql, kind)
    if [text.at(index) for index in (0, 2, 3, 4)] != ["with", "as", "(", "delete"]:
        return None
    while text.at(len(text) - 1) == ";":
        text = text[:-1]
    closing = text.find(")")
    deletion = text[4:closing]
    insertion = text[closing + 1 : text.find("returning")]
    returning = deletion.find("returning")
    list_start = insertion.find("select") + 1
    list_end = insertion.find("from")
    origin = insertion[list_end + 1 :]
    move = Move(
        text=text,
        deletion=deletion[:returning],
        returned=deletion[returning + 1 :],
        insertion=insertion[:list_start],
        selected=insertion[list_start:list_end],
        alias=origin[-1:],
    )
    reads_only_moved = origin[:1].names == text[1:2].names and len(origin) <= 2 + (origin.at(1) == "as")
    is_complete = insertion.at(0) == "insert" and move.returned and move.selected and text.find(";") == len(text)
    words = move.returned.words | move.selected.words
    if not (is_complete and reads_only_moved) or words & _BEYOND_ONE_ROW or "with" in move.insertion.words:
        message = f"In batches, each deleted row must give one new row by itself. Write {MOVE_FORM}."
        raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, message)
    return move
