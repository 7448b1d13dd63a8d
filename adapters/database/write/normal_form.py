"""Reduces a write to a form that its other spellings share. It is only compared, and never run.

Both of these become `update customer set credit = credit + 5 where id = 1`:

    UPDATE customer SET credit=credit+5 WHERE id=1;  -- again
    update "customer" AS c set credit = (c.credit + 5) where (c.id = 1) returning id

Two statements with one form wait for a person, so a doubtful case counts as the same. That is why the case of a
table's name is ignored on MySQL, where it depends on the server.

Other literals (`5.0` for `5`), a schema's name, the aliases of other tables and another order of terms count as another
statement.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from adapters.database.file_tables import FileTable
from adapters.database.preview.sequence import Requested
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.clauses import Statement
from adapters.database.statement.text import Fragment, Token, fold, tokenize
from remit import Rejected

_BINARY_PREFIX: Final = re.compile(r"0?([xb])", re.IGNORECASE)
_FIRST_WORD: Final = re.compile(r"[^\W\d][\w$]*")
_SYMBOL_PIECE: Final = re.compile(r"[\w.]+|\S")
_SYNONYMS: Final = {"!=": "<>"}


def normal_form(statements: Sequence[Requested], kind: str, files: Sequence[FileTable] = ()) -> list[list[str]]:
    """Return the form of a call. Its row counts and options are left out, because they only check or pace it."""
    forms = [_form_of_statement(each.sql, kind) for each in statements]
    return forms + sorted([each.name, each.ref] for each in files)


def _form_of_statement(sql: str, kind: str) -> list[str]:
    try:
        statement = Dialect.of(kind)().parse(sql)
    except Rejected:
        # The preview refuses it too, as it does a comment that MySQL would execute.
        return ["refused", sql]
    needless = {*_outer_parentheses(statement), *_names_of_target(statement)}
    form = []
    for token in statement.text.tokens:
        if token not in needless:
            form += _pieces(token, statement.text)
    return form


def _pieces(token: Token, text: Fragment) -> list[str]:
    """Return a string after a single quote, a name or keyword after a double quote, and each symbol by itself."""
    raw = text.source[token.start : token.end]
    if token.kind == "string":
        if binary := _BINARY_PREFIX.match(raw):
            return [fold(f"{binary[1]}'{token.text}")]
        return [f"'{token.text}"]
    if token.kind == "name":
        return [f'"{token.text}']
    if word := _FIRST_WORD.match(raw):
        pieces = [] if fold(word[0]) == "as" else [f'"{fold(word[0])}']
        if word.end() < len(raw):  # `ORDER BY` is one token, with whatever stands between its words
            rest = tokenize(raw[word.end() :], text.kind)
            pieces += [piece for each in rest.tokens for piece in _pieces(each, rest)]
        return pieces
    return _SYMBOL_PIECE.findall(_SYNONYMS.get(raw, fold(raw)))


def _outer_parentheses(statement: Statement) -> Iterator[Token]:
    """Yield those around the whole condition, or around a whole assigned value."""
    for clause in (statement.where, *(each.value for each in statement.assignments)):
        tokens = clause.tokens
        opened = next((index for index in range(len(tokens)) if clause.at(index) != "("), 0)
        closed = next((index for index in range(len(tokens)) if clause.at(len(tokens) - 1 - index) != ")"), 0)
        pairs = min(opened, closed)
        # In `((a) + (b))`, the depth between the candidates falls back to that of the only enclosing pair.
        pairs = min((token.depth - tokens[0].depth for token in tokens[pairs : len(tokens) - pairs]), default=pairs)
        yield from tokens[:pairs]
        yield from tokens[len(tokens) - pairs :]


def _names_of_target(statement: Statement) -> Iterator[Token]:
    """Yield the changed table's alias, and that alias or the table's name where it qualifies a column."""
    text = statement.text
    qualifier = statement.alias or statement.table
    for index, token in enumerate(text.tokens):
        if index == 0 or not token.is_name or token.text != qualifier or text.at(index - 1) == ".":
            continue
        if text.at(index + 1) == ".":
            yield token
            yield text.tokens[index + 1]
        elif statement.alias and text.tokens[index - 1].text in (statement.table, "as"):
            yield token
