"""Makes the list of changes of a declared call, from its `changes` table or from the objects that it reads."""

from collections.abc import Mapping
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.readings import Reading
from execution.intents.redaction import secrets_of
from execution.text.diffs.lost_text import describe_loss
from server.intents.declared.expressions import BadValue, Scope, evaluate
from server.intents.declared.objects.watch import object_name
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.schema import CurrentValueTable, Declaration

_FOLDER_DIGEST: Final = Reading.of({"file": False}).digest
"""The digest of what the filesystem profile reads for a folder that is moved."""


def changes_field(ctx: DeclaredContext, changes: ChangeList | None) -> dict[str, str]:
    """Return a list as a field of a check's result."""
    from execution.intents.previews.change_results import stored_changes  # only workers get here

    if changes is None:
        return {}
    return PreviewData(changes_json=stored_changes(changes, secrets_of(ctx.settings))).stored()


def named_changes(declaration: Declaration, scope: Scope, before: Any = None) -> ChangeList | None:
    """Return what the `changes` table lists. Without `before`, that is everything that the call may change."""
    if (table := declaration.changes) is None:
        return None
    try:
        found = evaluate(table.names, {**scope, "before": before})
    except BadValue:
        return None
    if found is None:
        return None
    names = found if isinstance(found, list) else [found]
    action = ChangeAction(table.action)
    return ChangeList(tuple(Change(kind=table.kind, name=str(name), action=action) for name in names))


def value_change(declaration: Declaration, scope: Scope, reading: Reading, sides: tuple[Any, Any]) -> ChangeList:
    """Return the change of the object that `current` reads. The second side is None if it cannot be predicted."""
    current = declaration.current
    assert current is not None
    before, after = sides
    if not reading.missing and before == after and after is not None:
        return ChangeList()
    if named := named_changes(declaration, scope):
        return named
    action = ChangeAction.CHANGE
    if not current.proposed:
        action = ChangeAction.DELETE
    elif reading.is_absent and not current.proposes_from_state:
        action = ChangeAction.CREATE
    is_text = isinstance(before, str) and isinstance(after, str) and not reading.missing
    caution = describe_loss(before, after) if is_text else merge_caution(declaration, before, after)
    name = object_name(current, scope)
    return ChangeList((Change(kind=_kind(current), name=name, action=action, caution=caution),))


def merge_caution(declaration: Declaration, stored: Any, sent: Any) -> str:
    """Return what a PATCH may remove if its server does not merge, or an empty string."""
    from server.intents.declared.fields.merges import patch_caution  # only workers get here

    return patch_caution(declaration, stored, sent)


def moves_of(declaration: Declaration) -> dict[str, str]:
    """Return the source of each `watch` entry that takes over another entry's object."""
    tables = declaration.watch
    emptied = {f"before.{name}": name for name, table in tables.items() if table.proposed == "`null`"}
    return {name: emptied[table.proposed] for name, table in tables.items() if table.proposed in emptied}


def watched_changes(declaration: Declaration, scope: Scope, known: Mapping[str, Reading]) -> ChangeList | None:
    """Return the changes of a declaration without `current`, or None if it does not say what they are."""
    tables = declaration.watch
    moves = tuple(
        Change(
            kind="folder" if source in known and known[source].digest == _FOLDER_DIGEST else _kind(tables[source]),
            name=object_name(tables[source], scope),
            action=ChangeAction.MOVE,
            destination=object_name(tables[destination], scope),
        )
        for destination, source in moves_of(declaration).items()
    )
    if moves:
        return ChangeList(moves)
    is_read = bool(known) and len(known) == len(tables) and not any(each.missing for each in known.values())
    is_exact = is_read and all(table.object for table in tables.values())
    return named_changes(declaration, scope, declaration.state_value(known) if is_exact else None)


def _kind(table: CurrentValueTable) -> str:
    return "file" if table.inspector == "filesystem" else "object"
