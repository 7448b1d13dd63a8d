"""Masks the secrets in changed rows that go to a page or an agent, and refuses a write that would store the mask."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from adapters.database.privacy.credentials import Span, extracted, with_masks
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.value_flow import may_write_secrets
from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import Masked, Row, RowChange, Value, by_table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.php_serialized import SERIALIZED_ADVICE
from remit import CREDENTIAL_MASK, Rejected

_CHANGED: Final = " (changed)"
_REMEMBERED_ROWS_MAX: Final = 200
_PART_CHARS_MIN: Final = 8
_MASK_WRITTEN: Final = (
    f"The write contains {CREDENTIAL_MASK}, which would replace the real value. Change only the other parts, with "
    f"replace() or a JSON function, or ask the user for the value. {SERIALIZED_ADVICE}"
)


def without_secrets(dialect: Dialect, change: RowChange, proposed: Collection[str] = ()) -> RowChange:
    """Return a copy for display, or the change itself if it has no secret.

    `proposed` has the strings in the agent's statements. A new secret among them is shown, because Remit did not read
    it, and the approver must see what is written.
    """
    return _masked(dialect, change, _shown_columns(change), proposed)


def all_without_secrets(dialect: Dialect, changes: Sequence[RowChange], proposed: Collection[str]) -> list[RowChange]:
    """Like `without_secrets` for each change. A column of plain numbers is cleared as a whole."""
    groups = defaultdict(list)
    for change in changes:
        groups[change.table, change.action, change.written].append(change)
    searched = {
        event: [name for name in _shown_columns(group[0]) if not _has_plain_numbers(dialect, group, name)]
        for event, group in groups.items()
    }
    return [_masked(dialect, each, searched[each.table, each.action, each.written], proposed) for each in changes]


def _has_plain_numbers(dialect: Dialect, changes: Sequence[RowChange], name: str) -> bool:
    table = changes[0].table
    masker = table.column_maskers.get(name, table.masker)
    if masker is None or name in table.name_columns:
        return False
    values = {row.get(name) for change in changes for row in (change.before, change.after) if row}
    return masker.are_plain_numbers(_texts(dialect, table.columns[name], values))


def _texts(dialect: Dialect, column: Column, values: Iterable[Value]) -> list[str]:
    return [str(dialect.show(value, column)) for value in values if isinstance(value, str)]


def _masked(dialect: Dialect, change: RowChange, names: Sequence[str], proposed: Collection[str]) -> RowChange:
    old: dict[str, Masked] = {}
    new: dict[str, Masked] = {}
    for name in names:
        before = _text(dialect, change, change.before or {}, name)
        after = _text(dialect, change, change.after or {}, name)
        old_spans = _spans(dialect, change, name, before)
        new_spans = old_spans if after == before else _spans(dialect, change, name, after, replaced=before)
        if old_spans:
            old[name] = Masked(with_masks(before, old_spans, [CREDENTIAL_MASK] * len(old_spans)))
        if not new_spans:
            continue
        if after == before:
            new[name] = old[name]
            continue
        earlier = [extracted(before, span) for span in old_spans]
        text = with_masks(
            after, new_spans, _new_masks(earlier, [extracted(after, span) for span in new_spans], proposed)
        )
        if text != after:
            new[name] = Masked(text + _CHANGED if name in old and text == old[name].description else text)
    if not (old or new):
        return change
    return replace(
        change, before=change.before and {**change.before, **old}, after=change.after and {**change.after, **new}
    )


def remember_secrets(dialect: Dialect, rows: Iterable[tuple[RowChange, Row | None]]) -> None:
    """Make the secrets in these versions of rows known, for the rest of the preview or write."""
    for change, row in islice(rows, _REMEMBERED_ROWS_MAX):
        masker = change.table.masker
        for name in _shown_columns(change):
            if masker and (text := _text(dialect, change, row or {}, name)):
                settings = _setting_names(dialect, change, name)
                masker.known.add(masker.secrets(text, settings), shares=False)
                # A word that merely equals a weak secret does not make its column a source.
                if masker.known.may_be_in(text) and replace(masker, may_be_copy=False).spans(text, settings):
                    masker.known.origins.changed_sources.add(name.lower())


def refuse_mask(sql: str) -> None:
    """Raises Rejected if a statement's text has the mask."""
    if CREDENTIAL_MASK in sql.lower():
        raise Rejected("masked_value", _MASK_WRITTEN)


def refuse_computed_mask(dialect: Dialect, changes: Iterable[RowChange]) -> None:
    """Raises Rejected if a row would gain the mask, however the statement spells it."""
    for table, group in by_table(changes).items():
        for name in {name for change in group for name in change.written}:
            values = {change.row.get(name) for change in group}
            has_mask = _has_mask(" ".join(_texts(dialect, table.columns[name], values)))
            if has_mask and any(_gains_mask(dialect, change, name) for change in group):
                raise Rejected("masked_value", _MASK_WRITTEN)


def _gains_mask(dialect: Dialect, change: RowChange, name: str) -> bool:
    has_mask = name in change.written and _has_mask(_text(dialect, change, change.after or {}, name))
    return has_mask and not _has_mask(_text(dialect, change, change.before or {}, name))


def _has_mask(text: str) -> bool:
    """A query can return the mask among the bytes of a binary value, which are shown in hexadecimal."""
    return CREDENTIAL_MASK in text or CREDENTIAL_MASK.encode().hex() in text


def _shown_columns(change: RowChange) -> list[str]:
    """An update shows only its key and assigned columns. Labels mask the other values that they use."""
    table = change.table
    if table.masker is None:
        return []
    names = (*table.key, *change.written) if change.action == "update" and table.visible_key else table.columns
    columns = (table.columns[name] for name in names)
    return [each.name for each in columns if (each.is_masked or not each.is_hidden) and not each.is_unreviewed]


def _spans(dialect: Dialect, change: RowChange, column: str, text: str, *, replaced: str | None = None) -> list[Span]:
    """`replaced` is the old value, if the text is a new one."""
    table = change.table
    if not (text and table.masker):
        return []
    if column in table.name_columns and table.name_columns[column] not in change.row:
        return [Span(0, len(text))]  # without the name, any value may be a secret
    masker = table.column_maskers.get(column, table.masker)
    origins = masker.known.origins
    if origins.is_undo:
        # An undo computes nothing, but it deletes the rows into which a trigger may have copied a secret.
        if change.after is None and origins.sources.isdisjoint(map(str.lower, table.columns)):
            masker = replace(masker, may_be_copy=True)
    elif replaced is not None and (origins.unjudged or masker.known.may_be_in(text)):
        others = [each for each in origins.likeliest_unjudged() if each.name[2] != column]
        may_be_copy = _gains_secret(masker.known, replaced, text) and may_write_secrets(table.name, column, origins)
        masker = replace(masker, may_be_copy=may_be_copy, computed_from=others)
    return masker.spans(text, _setting_names(dialect, change, column))


def _gains_secret(known: KnownSecrets, old: str, new: str) -> bool:
    """Whether a new value has a known secret that is neither in the old value nor in the statement's text."""
    reach = known.origins.reach
    gained = {new[start:end] for start, end in known.spans(new)} - {old[start:end] for start, end in known.spans(old)}
    return any(not (reach and reach.mentions(secret)) for secret in gained)


def _setting_names(dialect: Dialect, change: RowChange, column: str) -> set[str]:
    name = change.table.name_columns.get(column)
    return {_text(dialect, change, row, name) for row in (change.before, change.after) if row and name}


def _new_masks(old: Sequence[list[str]], new: Sequence[list[str]], proposed: Collection[str]) -> list[str | None]:
    """Return what stands for each secret of a new value. None shows it."""
    masks: list[str | None] = []
    for index, secret in enumerate(new):
        is_kept = secret == old[index] if len(old) == len(new) else secret in old
        if secret not in old and all(_is_proposed(part, proposed) for part in secret):
            masks.append(None)
        else:
            masks.append(CREDENTIAL_MASK if is_kept or not old else CREDENTIAL_MASK + _CHANGED)
    return masks


def _is_proposed(secret: str, proposed: Collection[str]) -> bool:
    """A short secret can be part of a string by chance."""
    if secret in proposed:
        return True
    part = secret if len(secret) >= _PART_CHARS_MIN else f'"{secret}"'
    return any(part in string for string in proposed)


def _text(dialect: Dialect, change: RowChange, row: Row, name: str) -> str:
    value = row.get(name)
    return str(dialect.show(value, change.table.columns[name])) if isinstance(value, str) else ""
