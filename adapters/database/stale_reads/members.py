"""Lists the members of a JSON document that a write changes, as parts of their column's value."""

from itertools import islice
from typing import Any, Final, Literal

from adapters.database.rows.catalog import Table
from adapters.database.stale_reads.documents import (
    NOT_JSON,
    changed_paths,
    form_of,
    is_container,
    is_within,
    member_at,
    parse_document,
)
from adapters.database.stale_reads.member_edits import Edits
from adapters.database.statement.json_paths import Path
from remit import CREDENTIAL_MASK, ReplacedValue

_CHANGED_MAX: Final = 200


def members_of(table: Table, whole: ReplacedValue, edits: Edits, *, lists_all: bool) -> dict[Path, ReplacedValue]:
    """Return the members in `edits`, and with `lists_all` those that differ afterwards, which explain later writes.

    They are taken from the masked documents, so that no digest of a secret member is stored.
    """
    if whole.is_new or not (edits or (lists_all and (is_container(whole.before) or is_container(whole.after)))):
        return {}
    before = _masked_document(table, whole.field, whole.before)
    if before is NOT_JSON:
        return {}
    after = None if whole.how == "removes" else _masked_document(table, whole.field, whole.after)
    changed = list(islice(changed_paths(before, after), _CHANGED_MAX)) if lists_all and after is not NOT_JSON else []
    is_complete = lists_all and after is not NOT_JSON and len(changed) < _CHANGED_MAX
    if whole.how != "edits":
        edits = {(): whole.how}
    members = {}
    for path in dict.fromkeys([*edits, *changed]):
        form = form_of(member_at(before, path))
        members[path] = ReplacedValue(
            object=whole.object,
            field=ascii((whole.field, *path)),
            part_of=whole.field,
            before=form,
            after=form_of(member_at(after, path)) if is_complete else ReplacedValue.UNKNOWN,
            how="edits" if CREDENTIAL_MASK in (form or "") else _how(path, edits),
        )
    return members


def _how(path: Path, edits: Edits) -> Literal["sets", "removes", "edits"]:
    return next((how for outer, how in reversed(edits.items()) if is_within(path, outer)), "edits")


def _masked_document(table: Table, column: str, text: Any) -> Any:
    if text is None:
        return None
    if not is_container(text) and text != "null":
        return NOT_JSON
    masker = table.column_maskers.get(column)
    return parse_document(masker.value(text) if masker else text)
