"""Refuses a write that would store a value as a read or a status has shortened it."""

from collections.abc import Iterator
from typing import Final

from adapters.database.preview.prediction import Effect
from adapters.database.rows.changes import RowChange
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.php_serialized import SERIALIZED_ADVICE
from remit import Rejected, is_cut_copy

_SHORT_CHARS: Final = 100
_END_CHARS: Final = 60
_ADVICE: Final = (
    "The write contains a value that was cut when it was read, so the rest of that value would be lost. Change only "
    "the passage that differs, with replace(column, 'old words', 'new words') or a JSON function. To copy a value, "
    f"select it in the statement. {SERIALIZED_ADVICE}"
)


def refuse_cut_values(dialect: Dialect, effect: Effect) -> None:
    """Raises Rejected if a row would get a shortened text. A text that merely contains the mark can be written."""
    tokens = effect.screened.statement.text.tokens
    strings = [token.text for token in tokens if token.kind == "string"]
    pairs = [pair for change in effect.changes for pair in _long_texts(dialect, change)]
    if any(is_cut_copy(new, old) for old, new in pairs):
        raise Rejected("cut_text", _ADVICE)
    # A new row has nothing to compare with, and the rows of a large change are only sampled.
    for string in strings:
        if effect.action != "delete" and is_cut_copy(string) and not _was_compared(string, pairs):
            raise Rejected("cut_text", _ADVICE)


def _was_compared(string: str, pairs: list[tuple[str, str]]) -> bool:
    end = string[-_END_CHARS:]
    return any(old.endswith(end) or new.endswith(end) for old, new in pairs)


def _long_texts(dialect: Dialect, change: RowChange) -> Iterator[tuple[str, str]]:
    """Yield the old and the new text of each assigned column that had a long one."""
    if change.before is None or change.after is None:
        return
    for name in change.written:
        old = change.before.get(name)
        new = change.after.get(name)
        if isinstance(old, str) and isinstance(new, str) and len(old) > _SHORT_CHARS:
            column = change.table.columns[name]
            yield str(dialect.show(old, column)), str(dialect.show(new, column))
