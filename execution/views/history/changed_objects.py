"""Lists the objects that a command changed, and the names under which a search finds them.

A search may spell a binary key as `0a1b`, `0x0a1b`, `x'0a1b'` or a UUID. A moved file has both its names.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final
from uuid import UUID

from execution.core.calls.all_changes import unpack
from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import Change, ChangeAction, ChangeValue, field_json
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.page_names import identifiers_of, labels_of
from execution.core.calls.read_back import NEW_KEYS, expand_keys
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import SagaState, parse_receipt
from execution.core.root_kinds import Kind
from execution.store.objects.search import fold_text, with_plain_i
from execution.text.whole_words import has_words

_ROW: Final = "row"
_TABLE_WORDS_MAX: Final = 3
_PATH_PARTS_MAX: Final = 4
_DOTTED_I: Final = fold_text("\N{LATIN CAPITAL LETTER I WITH DOT ABOVE}")
_SPELLINGS_MAX: Final = 4
_INITIAL_I: Final = re.compile(r"\bi")
_PUNCTUATION: Final = re.compile(r"""[(),"'`]""")
_BINARY: Final = re.compile(r"""(?<![^\s("'])(?:0x|\\+x|x')([0-9a-f]+)(?![^\s),"'])""", re.IGNORECASE)
"""A binary value, as each database writes it."""
_UUID_DIGITS: Final = re.compile(r"\b[0-9a-f]{32}\b")
_COUNT: Final = re.compile(r": [\d,]+ (more )?rows?( that cannot be shown| not shown)?$")
"""Follows the table's name in an entry that only counts rows."""
_SECTION: Final = re.compile(rf"^@@ (?:{'|'.join(ChangeAction)}) .* @@$", re.MULTILINE)
_LONG_NUMBER_DIGITS: Final = 8
_BARE_NUMBER_DIGITS: Final = 4
_UNLISTED: Final = "(unlisted) "
"""Starts the name of a table or kind of which a command only counted some objects. No search text has parentheses."""


@dataclass(frozen=True, slots=True)
class ChangedObject:
    """A change as its approver saw it. `diff` is its part of the signed diff, if its values are not stored with it.

    With `is_key_only`, it only adds the key of a new row that is also listed without one.
    """

    change: Change
    diff: str = ""
    is_key_only: bool = False

    def lines(self) -> list[str]:
        """Return the removed and the added values, each after its sign."""
        if self.diff:
            return [line for line in self.diff.split("\n") if line.startswith(("-", "+"))]
        return [*_value_lines("-", self.change.before), *_value_lines("+", self.change.after)]

    def contains(self, text: str) -> bool:
        """Whether the name or a changed value has these normalized words."""
        values = normalize(" ".join([self.change.name, self.change.full_name, *self.lines()]))
        return has_words(with_plain_i(values), with_plain_i(text))


def normalize(text: str) -> str:
    """Return a name or a search text in a form that ignores case, quotes, spacing and a binary value's prefix."""
    return " ".join(fold_text(_PUNCTUATION.sub(" ", _BINARY.sub(r"\1", text))).split())


def changed_objects(saga: SagaState) -> list[ChangedObject]:
    """Return what a single call's checks listed. Empty for a plan, whose calls are commands, and after erasure."""
    if saga.kind is Kind.PLAN:
        return []
    receipts = (full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt)
    results: list[Mapping[str, Any]] = [receipt.data for receipt in receipts]
    objects = [each for data in results for each in _objects_of_result(data)]
    for data in results:
        for table, assigned in data.get(NEW_KEYS, {}).items():
            _add_new_keys(objects, table, assigned)
    return objects


def _add_new_keys(objects: list[ChangedObject], table: str, assigned: Mapping[str, Any]) -> None:
    """Add the keys of a table's new rows. Only with a single row is it certain which values belong to the key."""
    names = [f"{table} {key}" for key in expand_keys(assigned["keys"])]
    unnamed = f"{table} (new)"
    listed = [index for index, each in enumerate(objects) if each.change.name.startswith(unnamed)]
    if len(names) == len(listed) == 1 and not assigned["more"]:
        row = objects[listed[0]]
        change = replace(
            row.change,
            key=names[0],
            name=row.change.name.replace(unnamed, names[0], 1),
            full_name=row.change.full_name.replace(unnamed, names[0], 1),
        )
        objects[listed[0]] = replace(row, change=change)
        return
    changes = [Change(kind=_ROW, name=name, key=name, action=ChangeAction.CREATE) for name in names]
    if more := assigned["more"]:
        changes.append(Change(kind=_ROW, name=f"{table}: {more} more rows", action=ChangeAction.CREATE, count=more))
    objects += [ChangedObject(change, is_key_only=True) for change in changes]


def _objects_of_result(data: Mapping[str, Any]) -> list[ChangedObject]:
    changes = signed_changes([data]).changes
    if every := unpack([data]):
        full_names = {change.name: change.full_name for change in changes if change.full_name}
        return [
            ChangedObject(
                replace(change, full_name=full_names[change.name]) if _has_own(change, full_names) else change
            )
            for change in every
        ]
    diff = PreviewData.of(data).diff or ""
    sections = _SECTION.split(diff)[1:]
    if not sections and len(changes) == 1:
        sections = diff.split("\n", 2)[2:]
    sections += [""] * len(changes)
    paired = zip(changes, sections, strict=False)
    return [ChangedObject(change, section) for change, section in paired if change.action is not ChangeAction.UNKNOWN]


def _has_own(change: Change, full_names: Mapping[str, str]) -> bool:
    """New rows can all have one name, so a full name may be that of another."""
    return change.action is not ChangeAction.CREATE and change.name in full_names


def _value_lines(sign: str, value: ChangeValue) -> list[str]:
    if isinstance(value, Mapping):
        return [f"{sign}{name}: {field_json(each)}" for name, each in value.items()]
    return [sign + line for line in (value or "").splitlines()]


def names_of(change: Change) -> set[str]:
    """Return the normalized texts that find this change. Each is also there `with_plain_i`."""
    names = _spelled_names(change)
    return names | set(map(with_plain_i, names))


def _spelled_names(change: Change) -> set[str]:
    if change.kind == _ROW:
        names = {*_row_names(change.key or _COUNT.sub("", change.name)), _without_column_names(change.key)} - {""}
        return names | set(map(_with_uuid_hyphens, names)) | _names_on_page(change)
    paths = [path for name in (change.key or change.name, change.destination) for path in _path_endings(name)]
    return {normalize(f"{kind} {path}") for kind in ("", change.kind) for path in ("", *paths)} - {""}


def _row_names(name: str) -> Iterator[str]:
    """Yield the row's name, its table's, and the name without the label that older releases put in parentheses."""
    head, *parenthesized = name.split(" (")
    yield from _first_words(normalize(head))
    yield normalize(head)
    yield normalize(" ".join([head, *parenthesized[:1]]))
    yield normalize(name)


def _names_on_page(change: Change) -> set[str]:
    """Return the row's labels and identifiers, by themselves and after its table's name."""
    labels = labels_of(change)
    identifiers = identifiers_of(change)
    texts = {*labels, *identifiers.values()}
    if isinstance(change.after, Mapping):  # the change may give it another one
        texts.update(str(change.after[name]) for name in identifiers if isinstance(change.after.get(name), str | int))
    table = change.key.partition(" ")[0]
    names = {normalize(f"{change.key} {label}") for label in labels}
    for text in filter(None, map(normalize, texts)):
        if not text.isdecimal() or len(text) >= _BARE_NUMBER_DIGITS:
            names.add(text)
        if not text.isdecimal() or len(text) >= _LONG_NUMBER_DIGITS:  # a shorter number would pass for a key
            names.add(f"{normalize(table)} {text}")
    return names


def _without_column_names(key: str) -> str:
    """Return `film_actor 1 23` for `film_actor (actor_id 1, film_id 23)`. Empty for a key of one column."""
    table, _, columns = key.partition(" (")
    values = [column.partition(" ")[2] for column in columns.split(", ")]
    return normalize(" ".join([table, *values])) if len(values) > 1 else ""


def _with_uuid_hyphens(name: str) -> str:
    """Applications store a UUID as 16 bytes, and show it with hyphens."""
    return _UUID_DIGITS.sub(lambda digits: str(UUID(digits[0])), name)


def _first_words(text: str) -> list[str]:
    """A table's name can have several words, so each beginning of the text may be one."""
    words = text.split()
    return [" ".join(words[:count]) for count in range(1, min(len(words), _TABLE_WORDS_MAX + 1))]


def _path_endings(path: str) -> list[str]:
    parts = path.split("/")
    return [path, *("/".join(parts[-count:]) for count in range(1, _PATH_PARTS_MAX + 1))]


def indexed_names(objects: Sequence[ChangedObject]) -> set[str]:
    """Return all names of a command's objects. Where objects are only counted, their table or kind is marked."""
    names = {name for each in objects for name in names_of(each.change)}
    for counted in (each.change for each in objects if is_counted(each.change)):
        if counted.kind != _ROW:
            groups = {normalize(counted.kind)}
        elif counted.name:
            groups = names_of(counted)
        else:
            groups = {table for each in objects for table in _first_words(normalize(each.change.name))[:1]}
        names |= {_UNLISTED + group for group in groups}
    return names


def is_counted(change: Change) -> bool:
    """Whether the entry stands for objects that are not listed one by one."""
    return change.count > 1 or not change.name or (not change.key and _COUNT.search(change.name) is not None)


def names_to_look_up(text: str) -> list[str]:
    """Return a normalized search text, and the marks of the commands that may have changed it without listing it."""
    plain = with_plain_i(text)
    # Earlier releases indexed a name only as it was spelled. A dotted capital is most likely at the start of a word.
    dotted = [plain[: found.start()] + _DOTTED_I + plain[found.end() :] for found in _INITIAL_I.finditer(plain)]
    unlisted = [_UNLISTED + group for spelling in (text, plain) for group in _first_words(spelling)]
    return list(dict.fromkeys([text, plain, *dotted[:_SPELLINGS_MAX], *unlisted]))
