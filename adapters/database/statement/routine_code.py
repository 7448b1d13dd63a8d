"""Reads the code of a function, trigger or stored expression for the objects that it uses.

SQL that the code builds as text is not seen.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from typing import Final, Literal, NamedTuple

from adapters.database.statement.text import Fragment, tokenize
from remit import Rejected

Use = Literal["call", "type", "sequence", "setting", "select", "insert", "update", "delete"]
_BEFORE_STATEMENT: Final = (";", "then", "else", "begin", "loop")
_NOT_A_TABLE: Final = ("set", "of", "skip", "nowait", "lateral", "select")


class Reach(IntEnum):
    """Whether a piece of code runs."""

    NEVER = 0
    MAYBE = 1
    ALWAYS = 2

    @property
    def opposite(self) -> Reach:
        """Whether the alternative runs."""
        return Reach(Reach.ALWAYS - self)


class Reference(NamedTuple):
    """A name in code, and how it is used. A name without a schema has an empty one."""

    use: Use
    schema: str
    name: str


@dataclass
class _Block:
    """An open IF, CASE, LOOP or BEGIN.

    Attributes:
        reach: Whether its current branch runs.
        taken: Whether one of its earlier branches has run.
        condition: The value of the condition that is being read.
    """

    word: str
    reach: Reach
    taken: Reach = Reach.NEVER
    condition: Reach | None = None


def tokens_of(code: str, kind: str) -> Fragment:
    """Return the tokens of code, or none if it is not in a language like SQL."""
    try:
        return tokenize(code, kind)
    except Rejected:
        return Fragment(code, ())


def reachable(text: Fragment, action: str) -> Iterator[tuple[int, Reach]]:
    """Yield the positions of the tokens that can run if TG_OP is `action`. Any other condition may be true or false."""
    blocks: list[_Block] = []
    running = Reach.ALWAYS
    after_statement = Reach.ALWAYS
    reach = Reach.ALWAYS
    for index, token in enumerate(text.tokens):
        if token.kind == "word" or token.text == ";":  # most tokens of a long statement are values
            _follow_blocks(blocks, text, index, action)
            branch = min((block.reach for block in blocks), default=Reach.ALWAYS)
            if text.at(index) == "return" and text.at(index + 1) not in ("next", "query"):
                after_statement = branch.opposite
            elif text.at(index) == ";":
                running = min(running, after_statement)
            elif _starts_handler(text, index):
                running = after_statement = Reach.MAYBE
            reach = min(running, branch)
        if reach:
            yield index, reach


def starts_statement(text: Fragment, index: int) -> bool:
    """Return whether a PL/pgSQL statement can start at this position."""
    return index == 0 or text.at(index - 1) in _BEFORE_STATEMENT


def _starts_handler(text: Fragment, index: int) -> bool:
    return text.at(index) == "exception" and text.at(index + 1) == "when"


def _follow_blocks(blocks: list[_Block], text: Fragment, index: int, action: str) -> None:
    word = text.at(index)
    if text.at(index - 1) in ("end", "."):
        return
    if word == "if" and starts_statement(text, index):
        blocks.append(_Block(word, Reach.ALWAYS, condition=_condition(text[index + 1 :], action)))
    elif word in ("case", "loop"):
        blocks.append(_Block(word, Reach.MAYBE))
    elif word == "begin":
        blocks.append(_Block(word, Reach.ALWAYS))
    elif word == "end" and blocks:
        blocks.pop()
    elif blocks and blocks[-1].word == "if":
        block = blocks[-1]
        if word in ("elsif", "elseif", "else"):
            block.reach = block.taken.opposite
        if word in ("elsif", "elseif"):
            block.condition = _condition(text[index + 1 :], action)
        if word == "then" and block.condition is not None:
            block.reach = min(block.reach, block.condition)
            block.taken = max(block.taken, block.condition)
            block.condition = None


def _condition(rest: Fragment, action: str) -> Reach:
    return _value(rest[: rest.find("then")], action)


def _value(text: Fragment, action: str) -> Reach:
    """Evaluate the comparisons of TG_OP in a condition."""
    if inside := text.inside():
        return _value(inside, action)
    for word, combine in (("or", max), ("and", min)):
        if (position := text.find(word)) < len(text):
            return combine(_value(text[:position], action), _value(text[position + 1 :], action))
    if text.at(0) != "tg_op" or text.at(1) not in ("=", "in", "<>", "!=") or text[2:].names:
        return Reach.MAYBE
    is_listed = any(token.text == action.upper() for token in text[2:].tokens)
    return Reach.ALWAYS if is_listed == (text.at(1) in ("=", "in")) else Reach.NEVER


def references(text: Fragment, action: str = "") -> dict[Reference, bool]:
    """Return what the code uses, and for each whether an error in it is certain to stop the code."""
    words = [index for index, token in enumerate(text.tokens) if token.kind == "word"]
    catches_errors = any(_starts_handler(text, index) for index in words)
    queries = {text.tokens[index - 1].text for index in words if index and _starts_query(text, index)}
    found: dict[Reference, bool] = {}
    for index, reach in reachable(text, action):
        reference = _reference(text, index)
        if reference is None or (not reference.schema and reference.name in queries):
            continue
        is_guess = reference.use == "type" and text.at(index - 1) != "::"
        is_certain = reach is Reach.ALWAYS and not catches_errors and not is_guess
        found[reference] = found.get(reference, False) or is_certain
    return found


def _starts_query(text: Fragment, index: int) -> bool:
    """Whether a WITH clause defines the name before this position."""
    return text.at(index) == "as" and text.at(index + 1) in ("(", "materialized", "not")


def _reference(text: Fragment, index: int) -> Reference | None:
    if not text.tokens[index].is_name or text.at(index - 1) == ".":
        return None
    schema, name = _qualified_name(text[index : index + 3])
    end = index + (3 if schema else 1)
    use = _table_use(text, index)
    if text.at(end) == "(" and use != "insert":
        given = _string_argument(text[end + 1 : end + 4])
        if name == "nextval" and (sequence := tokens_of(given, text.kind)):
            return Reference("sequence", *_qualified_name(sequence))
        if name == "current_setting" and "." in given and _has_one_argument(text[end:]):
            return None if "set_config" in text.calls else Reference("setting", "", given)
        return Reference("call", schema, name)
    if use and text.at(index) not in _NOT_A_TABLE:
        return Reference(use, schema, name)
    if text.at(index - 1) == "::" or schema not in ("", "new", "old"):
        return Reference("type", schema, name)
    return None


def _string_argument(arguments: Fragment) -> str:
    """Return the first argument of a call if it is a plain string."""
    is_string = len(arguments) > 1 and arguments.tokens[0].kind == "string" and arguments.at(1) in (")", "::")
    return arguments.tokens[0].text if is_string else ""


def _has_one_argument(arguments: Fragment) -> bool:
    return len(arguments[1 : arguments.find(")")].split()) == 1


def _qualified_name(text: Fragment) -> tuple[str, str]:
    if text.at(1) == "." and len(text) > 2:
        return text.tokens[0].text, text.tokens[2].text
    return "", text.tokens[0].text


def _table_use(text: Fragment, index: int) -> Use | None:
    """Return what the keywords before a name do with a table."""
    index -= text.at(index - 1) == "only"
    match text.at(index - 2), text.at(index - 1):
        case "insert", "into":
            return "insert"
        case "delete", "from":
            return "delete"
        case ("distinct", "from") | ("for" | "do" | "key", "update"):
            return None
        case _, "update":
            return "update"
        case (_, "from" | "join") | ("from" | "join", "("):
            return "select"
        case _:
            return None
