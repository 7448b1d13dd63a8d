"""Pieces of an agent's SQL. They are cut at token boundaries and never regenerated, so they keep their meaning."""

import re
import string
from abc import abstractmethod
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import ClassVar, Final, Literal, NamedTuple

from sqlglot import Tokenizer, TokenType
from sqlglot.errors import TokenError

from adapters.database.parts import Part
from remit import ErrorCode, Rejected

_WORD: Final = re.compile(r"[^\W\d][\w$]*(?=\s|$|/\*|--)")
_LOWER: Final = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)
NESTING_MAX: Final = 200
_BRACKET: Final = re.compile(r"[][()]")
_NESTING: Final = {"(": 1, "[": 1, ")": -1, "]": -1}


class Lexer(Part):
    """How a database splits SQL into tokens."""

    folds_quoted_names: ClassVar[bool]
    allows_leading_digits: ClassVar[bool] = False

    @abstractmethod
    def tokenizer(self) -> Tokenizer:
        """Return a tokenizer without COMMANDS, or it reads everything after a word such as CALL as one string."""

    def require_unambiguous(self, text: Fragment) -> None:
        """Raises Rejected if the database may see other names in an agent's statement than these tokens have."""


def fold(name: str) -> str:
    """Lower the case of a name as the databases do, in ASCII only."""
    return name.lower() if name.isascii() else name.translate(_LOWER)


class Token(NamedTuple):
    """A `word` is a keyword or an unquoted name, and a `name` is quoted. `depth` counts the brackets around it."""

    kind: Literal["word", "name", "string", "symbol"]
    text: str
    start: int
    end: int
    depth: int

    @property
    def is_name(self) -> bool:
        """Whether it can name a table, column or function."""
        return self.kind in ("word", "name")


@dataclass(frozen=True)
class Fragment:
    """A run of tokens in `source`, which is written for this `kind` of database."""

    source: str
    tokens: tuple[Token, ...]
    kind: str = ""

    def __len__(self) -> int:
        return len(self.tokens)

    def __getitem__(self, part: slice) -> Fragment:
        return Fragment(self.source, self.tokens[part], self.kind)

    def __str__(self) -> str:
        return self.source[self.tokens[0].start : self.tokens[-1].end] if self.tokens else ""

    def at(self, index: int) -> str:
        """Return the keyword or symbol at a position, or an empty string."""
        if not 0 <= index < len(self.tokens):
            return ""
        token = self.tokens[index]
        return token.text if token.kind in ("word", "symbol") else ""

    def find(self, *words: str, start: int = 0) -> int:
        """Return the position of the first of these keywords outside brackets, or the length."""
        for index in range(start, len(self.tokens)):
            if self.tokens[index].depth == self.tokens[0].depth and self.at(index) in words:
                is_comparison = self.at(index) == "from" and self.at(index - 1) == "distinct"
                if not is_comparison and (self.at(index - 1) != "." or not self.tokens[index].is_name):
                    return index
        return len(self.tokens)

    def split(self) -> list[Fragment]:
        """Split at the commas outside brackets."""
        parts = []
        start = 0
        while start < len(self.tokens):
            end = self.find(",", start=start)
            parts.append(self[start:end])
            start = end + 1
        return parts

    def inside(self) -> Fragment | None:
        """Return the content if the whole fragment is one pair of parentheses."""
        return self[1:-1] if self.at(0) == "(" and self.find(")") == len(self) - 1 else None

    @cached_property
    def names(self) -> frozenset[str]:
        """Every name and keyword."""
        return frozenset(token.text for token in self.tokens if token.is_name)

    @cached_property
    def words(self) -> frozenset[str]:
        """Every keyword and unquoted name."""
        return frozenset(token.text for token in self.tokens if token.kind == "word")

    @cached_property
    def calls(self) -> frozenset[str]:
        """The names that are followed by a parenthesis."""
        return frozenset(
            token.text for index, token in enumerate(self.tokens) if token.is_name and self.at(index + 1) == "("
        )

    @property
    def is_constant(self) -> bool:
        """Whether it consists of literals and operators."""
        return self.names <= {"null", "true", "false"}

    @property
    def is_literal(self) -> bool:
        """Whether it is a constant, possibly with a cast such as `::jsonb`."""
        value = self[: self.find("::")]
        type_name = self[len(value) + 1 :]
        is_type = all(token.is_name or token.text in ".[]" for token in type_name.tokens)
        return value.is_constant and is_type and len(type_name.names) <= 1 + (type_name.at(1) == ".")

    def qualified_names(self) -> set[tuple[str, str]]:
        """Return each name with the name and dot before it, or with an empty string."""
        return {
            (self.tokens[index - 2].text if self.at(index - 1) == "." and index > 1 else "", token.text)
            for index, token in enumerate(self.tokens)
            if token.is_name
        }

    def substituting(self, parts: Iterable[tuple[Fragment, str]]) -> str:
        """Return the text with other text in place of some of its parts, which must be given in order."""
        pieces = []
        position = self.tokens[0].start
        for part, text in parts:
            pieces += [self.source[position : part.tokens[0].start], text]
            position = part.tokens[-1].end
        return "".join(pieces) + self.source[position : self.tokens[-1].end]

    def replacing(self, pairs: Mapping[tuple[str, str], str]) -> str:
        """Return the text with other text in place of each `qualifier.name` in `pairs`."""
        pieces = []
        position = self.tokens[0].start
        for index in range(len(self.tokens) - 2):
            first, _, last = self.tokens[index : index + 3]
            is_pair = self.at(index + 1) == "." and first.start >= position
            if is_pair and (text := pairs.get((first.text, last.text))):
                pieces += [self.source[position : first.start], text]
                position = last.end
        return "".join(pieces) + self.source[position : self.tokens[-1].end]


def tokenize_request(sql: str, kind: str) -> Fragment:
    """Split an agent's statement. Unlike the database's own definitions, it may not be nested to any depth."""
    text = _overly_nested_start(sql, kind) or tokenize(sql, kind)
    if any(token.depth > NESTING_MAX for token in text.tokens):
        raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, f"Nest brackets at most {NESTING_MAX} levels deep.")
    Lexer.of(kind)().require_unambiguous(text)
    return text


def _overly_nested_start(sql: str, kind: str) -> Fragment | None:
    """Return a beginning that already exceeds the limit, so that a refusal need not wait for all the other tokens."""
    depth = 0
    for bracket in _BRACKET.finditer(sql):
        depth += _NESTING[bracket[0]]
        if depth > NESTING_MAX + 1:
            try:
                start = tokenize(f"{sql[: bracket.end()]}\n{')' * depth}", kind)
            except Rejected:  # some of the brackets are in a string or a comment
                return None
            return start if any(token.depth > NESTING_MAX for token in start.tokens) else None
    return None


def tokenize(sql: str, kind: str) -> Fragment:
    """Split SQL into tokens. Names are folded as the database folds them."""
    lexer = Lexer.of(kind)()
    try:
        found = lexer.tokenizer().tokenize(sql)
    except TokenError:
        raise Rejected(ErrorCode.INVALID_SQL, "A string, quoted name or comment is not closed.") from None
    tokens = []
    depth = 0
    for token in found:
        end = token.end + 1
        raw = sql[token.start : end]
        depth += min(_NESTING.get(raw, 0), 0)
        if depth < 0:
            break
        if token.token_type is TokenType.IDENTIFIER:
            name = fold(token.text) if lexer.folds_quoted_names else token.text
            tokens.append(Token("name", name, token.start, end, depth))
        elif token.token_type.name.endswith("STRING"):
            tokens.append(Token("string", token.text, token.start, end, depth))
        elif word := _WORD.match(raw):
            tokens.append(Token("word", fold(word[0]), token.start, end, depth))
        elif token.token_type is TokenType.VAR and lexer.allows_leading_digits:
            tokens.append(Token("word", fold(raw), token.start, end, depth))
        elif token.token_type is not TokenType.HINT:
            tokens.append(Token("symbol", raw, token.start, end, depth))
        depth += max(_NESTING.get(raw, 0), 0)
    if depth:
        raise Rejected(ErrorCode.INVALID_SQL, "The statement's brackets are not balanced.")
    return Fragment(sql, tuple(tokens), kind)
