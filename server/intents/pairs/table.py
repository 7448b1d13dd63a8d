"""The `pair` key of a wrapped tool."""

from collections.abc import Mapping
from typing import Any, Literal, Protocol

from pydantic import Field, ValidationError

from server.intents.declared.schema import (
    Declaration,
    DeclarationTable,
    InvalidDeclaration,
    UndoTable,
    Values,
    require,
    suggest_spelling,
)
from server.intents.declared.schemas.json_schema import JsonSchema
from server.intents.declared.validation import RESPONSE, DeclarationValidator


class PairTable(DeclarationTable):
    """The `pair` of a wrapped tool names the read that shows its object. [Pairs](pairs.md) explains its use."""

    read: str
    """The name of a tool of the same file, in the mode `read`, or one that serves previews only."""
    arguments: Values = Field(default_factory=dict)
    """That tool's arguments, as templates on `args`."""
    action: Literal["update", "delete", "parent", "count"]
    """The write sets fields or changes a part of the object (`update`), removes it (`delete`) or only concerns it
    (`parent`). With `count`, the read says how many objects match.
    """
    noun: str = Field("object", pattern=r"^[A-Za-z][A-Za-z ]{0,39}$")
    """What the object is called."""
    when: str | None = None
    """A condition on `args`. In a list of pairs, the first whose condition holds is used."""
    confirmed: bool = False
    """You have checked that the read returns exact values, so a failed plan may put them back by itself."""
    item: str | None = None
    """An expression on the response for the object, the bare value or the count. By default, Remit looks for it."""
    part: bool = False
    """The update changes a part of the object, or acts on it. Its arguments are not matched with fields, and the whole
    object is shown and guarded.
    """
    raw: bool = False
    """Show and guard the read's response as it is, without looking for an object or its fields in it. `remit wrap`
    sets this for a read that you choose.
    """
    find: Values = Field(default_factory=dict)
    """If the read returns a list, the fields that identify the object in it, as templates on `args`."""
    absent: str | None = None
    """A condition on the response that means that the object does not exist."""
    error: str | None = None
    """A condition on the response that means that the read failed."""
    title: str | None = None
    """An expression on `item` and `args` for the object's name."""
    fields: dict[str, str] = Field(default_factory=dict)
    """For arguments that the read calls otherwise, an expression on the object. `@` is the whole value."""
    ignore: list[str] = Field(default_factory=list)
    """Arguments that are not stored, and fields that change by themselves."""
    converted: list[str] = Field(default_factory=list)
    """Arguments that the read returns in another format. A call that sets one has no undo."""
    loses: dict[str, str] = Field(default_factory=dict)
    """For arguments that replace more than the read shows, what that is. Such a call has a warning and no undo."""
    guard: dict[str, str] = Field(default_factory=dict)
    """Further values to show and guard, by their labels. Each is an expression on the object."""
    condition: dict[str, str] = Field(default_factory=dict)
    """For arguments that make the write conditional, an expression on the object. If the call omits the argument, Remit
    sends the value that the page showed.
    """
    undo: list[UndoTable] = Field(default_factory=list)
    """Calls to make instead of repeating the write with the earlier values. `before` is the object, or null."""

    @property
    def is_guarded(self) -> bool:
        return self.action in ("update", "delete")


class Tool(Protocol):
    """What a pair needs to know about a wrapped read or write."""

    @property
    def name(self) -> str: ...
    @property
    def read_only_hint(self) -> bool: ...
    @property
    def is_offered(self) -> bool: ...
    @property
    def is_for_previews_only(self) -> bool: ...
    @property
    def allows_masks(self) -> bool: ...
    @property
    def input_schema(self) -> JsonSchema: ...
    @property
    def declaration(self) -> Declaration: ...
    @property
    def pairs(self) -> tuple[PairTable, ...]: ...

    def declared_arguments(self, arguments: Mapping[str, Any]) -> dict[str, Any]: ...


def parse_pairs(given: Any, declaration: Declaration) -> tuple[PairTable, ...]:
    """Return the pairs that apply to a tool. Its own reads and undo come first. Raises InvalidDeclaration."""
    tables = {f"pair.{at}": each for at, each in enumerate(given, 1)} if isinstance(given, list) else {"pair": given}
    pairs = tuple(_parse_pair(key, table, declaration) for key, table in tables.items())
    step, *later = declaration.steps
    has_preview = any(each.proposed or each.preview for each in declaration.watch.values())
    if declaration.current or declaration.changes or declaration.affects or has_preview or later:
        return ()
    if declaration.watch or declaration.undo is not None or step.lookup or step.compensation:
        return tuple(each.model_copy(update={"action": "parent"}) if each.is_guarded else each for each in pairs)
    return pairs


def _parse_pair(key: str, table: Any, declaration: Declaration) -> PairTable:
    try:
        pair = PairTable.model_validate(table)
    except ValidationError as failure:
        raise _mistake(key, failure.errors()[0]) from None
    if pair.raw:
        require(pair.is_guarded, f"{key}.raw", f'does not apply to "{pair.action}"', 'Set action = "update".')
        for name in ("item", "find", "fields"):
            require(not getattr(pair, name), f"{key}.{name}", "cannot be combined with raw", "Remove one of them.")
        pair = pair.model_copy(update={"part": True})
    arguments = {"args": dict.fromkeys(declaration.arguments)}
    validator = DeclarationValidator(declaration)
    validator.check_templates(f"{key}.arguments", pair.arguments, arguments)
    validator.check_expressions(key, pair, ("when",), arguments)
    validator.check_expressions(key, pair, ("item", "absent", "error"), {**arguments, **RESPONSE, "content": None})
    validator.check_expressions(key, pair, ("title",), {**arguments, "item": None})
    validator.check_templates(f"{key}.find", pair.find, arguments)
    for table_name in ("fields", "condition", "loses"):
        for name in getattr(pair, table_name):
            is_known = name.partition(".")[0] in declaration.arguments
            fix = suggest_spelling(name, declaration.arguments)
            require(is_known, f"{key}.{table_name}.{name}", "is not an argument", fix)
    for table_name in ("fields", "condition", "guard"):
        for name, source in getattr(pair, table_name).items():
            validator.check_references(f"{key}.{table_name}.{name}", f"item | {source}", {"item": None}, template=False)
    names = {**arguments, "before": None}
    for number, entry in enumerate(pair.undo, 1):
        validator.check_undo(f"{key}.undo.{number}", entry, names, names)
    return pair


def _mistake(key: str, error: Mapping[str, Any]) -> InvalidDeclaration:
    path = ".".join([key, *(str(part + 1) if isinstance(part, int) else part for part in error["loc"])])
    if isinstance(cause := error.get("ctx", {}).get("error"), InvalidDeclaration):
        return InvalidDeclaration(f"{path}.{cause.key}".rstrip("."), cause.problem, cause.fix)
    if error["type"] == "missing":
        return InvalidDeclaration(path, "is required", f"Add {error['loc'][-1]}.")
    return InvalidDeclaration(path, "invalid value", f"{error['msg']}.")
