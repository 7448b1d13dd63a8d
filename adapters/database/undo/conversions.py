"""Converts a write's saved values for a column whose type has changed, unless that would lose or guess something."""

# ruff: noqa: S608 (values are escaped as literals)

import json
import re
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from decimal import Decimal
from typing import Final

from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.dialect import Misfit
from adapters.database.rows.source import RowSource
from remit import DecimalText, ErrorCode, Rejected

_WHOLE: Final = re.compile(r"(tiny|small|medium|big)?int(eger)?\b", re.I)
_FRACTIONAL: Final = re.compile(r"numeric|decimal|real|double|float", re.I)
_DOES_NOT_FIT: Final = "a saved value does not fit the new type exactly"
_Shown = str | int | float | bool


@dataclass
class SavedColumn:
    """The saved values of one column, apart from null.

    restored: those that the undo writes. left: those that an update wrote. others: those that it only compares.
    """

    restored: set[str] = field(default_factory=set)
    left: set[str] = field(default_factory=set)
    others: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Retyping:
    """A column that had the type `old_type` when its values were saved."""

    source: RowSource
    table: Table
    column: Column
    old_type: str
    saved: SavedColumn

    @property
    def _change(self) -> str:
        return (
            f"The type of {self.table.label}.{self.column.name} was changed from {self.old_type} to {self.column.type}"
        )

    @property
    def warning(self) -> str:
        """What the approver must confirm, if anything."""
        if _WHOLE.match(self.old_type) and _FRACTIONAL.match(self.column.type) and self._may_have_other_unit:
            return (
                f"{self._change}. Remit assumes that the numbers stayed the same. "
                "Reject this undo if they were converted, as from cents to dollars."
            )
        return ""

    async def converted(self) -> dict[str, str]:
        """Return what each saved value is in the new type. Raises Rejected with the cause if one cannot be restored."""
        if _FRACTIONAL.match(self.old_type) and _WHOLE.match(self.column.type) and self._may_have_other_unit:
            raise self._refusal("Remit cannot tell whether the numbers were converted, as from dollars to cents")
        found = await self._convert(sorted(self.saved.restored | self.saved.left | self.saved.others))
        show = self.source.dialect.show
        for value in self.saved.restored:
            if loss := _loss(show(value, self._old_column), show(found[value], self.column), self.column):
                raise self._refusal(loss)
        return found

    @property
    def _old_column(self) -> Column:
        base = re.sub(r"\(.*\)| unsigned| zerofill", "", self.old_type)
        return replace(self.column, type=self.old_type, base=base, collation="utf8mb4_bin")

    @property
    def _may_have_other_unit(self) -> bool:
        """The undo requires the number that an update left, so one that is not zero shows the unit."""
        return self._has_amount(self.saved.restored) and not self._has_amount(self.saved.left)

    def _has_amount(self, values: Collection[str]) -> bool:
        return any(_number(self.source.dialect.show(value, self._old_column)) for value in values)

    async def _convert(self, values: list[str]) -> dict[str, str]:
        if not values:
            return {}
        dialect = self.source.dialect
        old = self._old_column
        if dialect.returns_stored_values and old.base != "numeric":  # the old type may have been dropped
            old = replace(old, type="text", base="text")
        listed = dialect.numbered([old], [[value] for value in values])
        query = f"SELECT {dialect.read_assigned('column1', self.column)}, column2 FROM ({listed}) AS v"
        found = {}
        try:
            for result, index in (await dialect.run_read_only(self.source.session, query)).rows:
                stored = dialect.decode(result)
                if stored is None:
                    raise self._refusal(_DOES_NOT_FIT)
                found[values[int(index)]] = dialect.fitted(stored, self.column)
        except Misfit:
            raise self._refusal(_DOES_NOT_FIT) from None
        except Rejected as error:  # its message may quote a value that is left out
            if error.code == ErrorCode.TIMEOUT:
                raise
            raise self._refusal(_DOES_NOT_FIT) from None
        return found

    def _refusal(self, cause: str) -> Rejected:
        return Rejected(ErrorCode.INVALID_VALUE, f"{self._change} after this command, and {cause}.")


def _loss(old: _Shown, new: _Shown, column: Column) -> str:
    """Return why the new value does not stand for the old one, or an empty string."""
    if str(old) == str(new) or (_number(old) is not None and _number(old) == _number(new)):
        return ""
    with suppress(ValueError):
        if column.base in ("json", "jsonb"):
            documents = [json.loads(str(each), parse_float=Decimal) for each in (old, new)]
            return "" if documents[0] == documents[1] else _DOES_NOT_FIT
        if column.base.startswith(("timestamp", "date")):
            before, after = (datetime.fromisoformat(str(each)) for each in (old, new))
            if (before.tzinfo is None) != (after.tzinfo is None):
                return "Remit cannot tell in which time zone the times were converted"
            return "" if before == after else _DOES_NOT_FIT
    return _DOES_NOT_FIT


def _number(value: _Shown) -> Decimal | None:
    if isinstance(value, bool):
        return Decimal(value)
    return Decimal(str(value)) if isinstance(value, int | float | DecimalText) else None
