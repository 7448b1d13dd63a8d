"""The expressions with which a database finds and masks the rows that have secrets."""

import json
from abc import abstractmethod
from collections.abc import Sequence
from typing import ClassVar, Final

from adapters.database.parts import Part
from adapters.database.privacy.probes.coarse_masks import HINTS, PARTS, SETTING_NAME, SWITCH
from adapters.database.settings import literal
from remit import CREDENTIAL_MASK

JSON_TYPES: Final = ("json", "jsonb")


class ProbeSql(Part):
    """Columns and values are given as SQL.

    Attributes:
        matches: Tests a text with a regular expression.
        with_case: Starts a regular expression for which the case of letters matters.
        system_columns: Those that a query can name, but that `*` lacks.
        enforces_types: A column holds only values of its declared type.
        whole_types: The types to which a cast keeps all of a text, as the parser spells them.
    """

    matches: ClassVar[str] = "{} REGEXP {}"
    with_case: ClassVar[str] = ""
    system_columns: ClassVar[frozenset[str]] = frozenset()
    enforces_types: ClassVar[bool] = True
    whole_types: ClassVar[frozenset[str]] = frozenset({"text", "varchar"})

    def literal(self, text: str) -> str:
        """Return a string constant."""
        return literal(text)

    @abstractmethod
    def identity(self, columns: Sequence[str]) -> str:
        """Return a text that differs between rows if one of these columns does."""

    def text(self, column: str, type_name: str) -> str:
        """Return a column's value as text in which patterns find its words, also if it is binary."""
        return f"CAST({column} AS text)"

    def start(self, column: str, type_name: str, chars_max: int) -> str:
        """Return the start of `text`."""
        return f"substr({self.text(column, type_name)}, 1, {chars_max})"

    def stored_size(self, column: str, type_name: str) -> str:
        """Return a lower bound for the length of `text`, if converting the value takes much longer. Otherwise ''."""
        return ""

    def content(self, text: str | bytes, type_name: str) -> str | bytes:
        """Convert a result of `text`. A binary value becomes exactly its bytes."""
        return text

    def hides_words(self, text: str, type_name: str) -> bool:
        """Return whether a result of `text` has parts in which patterns cannot find a secret."""
        return False

    def member(self, column: str, type_name: str, keys: Sequence[str]) -> str:
        """Return a member of a document as text, or the whole value if that is no document."""
        path = self.literal("$" + "".join(f'."{key}"' for key in keys))
        text = self.text(column, type_name)
        member = self.text(f"json_extract({column}, {path})", "json")
        return f"CASE WHEN json_valid({column}) THEN {member} ELSE {text} END"

    def typed(self, text: str, type_name: str) -> str:
        """Return a text as a value of a column's type."""
        return text

    def constant(self, masked: str, type_name: str) -> str:
        """Return a masked `content` as a value of a column's type."""
        return self.typed(self.literal(_as_document(masked) if type_name.lower() in JSON_TYPES else masked), type_name)

    def coarsely_masked(self, column: str, type_name: str) -> str:
        """Return what replaces a value that `has_secret_parts`."""
        return self.typed(self.without_secret_parts(self.text(column, type_name)), type_name)

    def like_column(self, value: str, type_name: str) -> str:
        """Make an expression compare as the column does that it replaces."""
        return value

    def subquery_end(self, query: str) -> str:
        """Return what must follow the table in a subquery that replaces it in this query."""
        return ""

    def is_secret_setting(self, name: str, text: str) -> str:
        """Return the test of `coarse_masks.is_secret_setting`."""
        is_switch = self.matches.format(text, self.literal(SWITCH))
        return f"({self.matches.format(name, self.literal(SETTING_NAME))} AND NOT ({is_switch}))"

    def has_hint(self, text: str) -> str:
        """Return the test of `coarse_masks.has_hint`."""
        return self.matches_any(f"lower({text})", HINTS)

    def matches_any(self, text: str, patterns: Sequence[str]) -> str:
        """Return a test that computes the text once, and for which the case of letters matters."""
        return self.matches.format(text, self.literal(self.with_case + "|".join(patterns)))

    def has_secret_parts(self, text: str) -> str:
        """Return a test of whether `without_secret_parts` changes a text."""
        return f"({' OR '.join(self.matches.format(text, self.literal(pattern)) for pattern in PARTS)})"

    def without_secret_parts(self, text: str) -> str:
        """Return the value of `coarse_masks.without_secret_parts`."""
        for pattern in PARTS:
            text = self.replaced(text, self.literal(pattern), CREDENTIAL_MASK)
        return text

    def replaced(self, text: str, pattern: str, mask: str) -> str:
        """Replace each match with its first group and the mask."""
        replacement = self.literal(rf"\1{mask}")
        return f"regexp_replace({text}, {pattern}, {replacement}, 'g')"


def _as_document(text: str) -> str:
    """A mask for a whole value or a bare number is not JSON."""
    try:
        json.loads(text)
    except ValueError, RecursionError:
        return json.dumps(CREDENTIAL_MASK)
    return text
