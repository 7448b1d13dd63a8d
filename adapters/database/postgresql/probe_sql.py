"""The expressions for the rows that have secrets."""

import codecs
import json
from collections.abc import Sequence
from typing import Final

from adapters.database.privacy.nested_values import BINARY
from adapters.database.privacy.probes.sql import JSON_TYPES, ProbeSql
from remit import CREDENTIAL_MASK

_TEXT_TYPES: Final = ("text", "character", "character varying", *JSON_TYPES)
"""In any other type, what looks like a binary value may be one."""


class PostgresqlProbeSql(ProbeSql):
    """Every type can be cast to text and back."""

    matches = "{} ~ {}"
    system_columns = frozenset({"ctid", "tableoid", "xmin", "xmax"})
    whole_types = ProbeSql.whole_types | {"json", "jsonb"}

    def identity(self, columns: Sequence[str]) -> str:
        """Return the text of a row value."""
        return f"CAST(ROW({', '.join(columns)}) AS text)"

    def matches_any(self, text: str, patterns: Sequence[str]) -> str:
        """PostgreSQL builds an automaton for each row, which takes longer for one pattern than for its parts."""
        return f"{text} ~ ANY (ARRAY[{', '.join(map(self.literal, patterns))}])"

    def text(self, column: str, type_name: str) -> str:
        """A cast would spell bytes in hexadecimal, and a conversion fails for those that are no text."""
        return f"encode({column}, 'escape')" if type_name == "bytea" else super().text(column, type_name)

    def start(self, column: str, type_name: str, chars_max: int) -> str:
        """Cut a file before it is encoded."""
        head = f"substr({column}, 1, {chars_max})" if type_name == "bytea" else column
        return super().start(head, type_name, chars_max)

    def stored_size(self, column: str, type_name: str) -> str:
        """PostgreSQL knows the size of a file without reading it."""
        return f"coalesce(octet_length({column}), 0)" if type_name == "bytea" else ""

    def content(self, text: str | bytes, type_name: str) -> str | bytes:
        """Python has the same escape sequences. The end of a value that was cut is ignored."""
        return codecs.decode(text, "unicode_escape", "ignore").encode("latin-1") if type_name == "bytea" else text

    def hides_words(self, text: str, type_name: str) -> bool:
        """The bytes in an array, a row or a nested domain are in hexadecimal."""
        return type_name not in (*_TEXT_TYPES, "bytea") and bool(BINARY.search(text))

    def constant(self, masked: str, type_name: str) -> str:
        """PostgreSQL rejects the statement if the masked text is still no value of the type."""
        if type_name == "bytea":
            masked = rf"\x{masked.encode().hex()}"
        elif masked == CREDENTIAL_MASK and type_name.endswith("[]"):
            element = json.dumps(masked) if type_name.removesuffix("[]") in JSON_TYPES else masked
            masked = f"{{{json.dumps(element)}}}"
        elif type_name not in _TEXT_TYPES:
            masked = masked.replace(rf"\x{CREDENTIAL_MASK}", rf"\x{CREDENTIAL_MASK.encode().hex()}")
        return super().constant(masked, type_name)

    def coarsely_masked(self, column: str, type_name: str) -> str:
        """Replace bytes as a whole, because their doubled backslashes could end a mask inside the secret."""
        if type_name == "bytea":
            return self.constant(CREDENTIAL_MASK, type_name)
        return super().coarsely_masked(column, type_name)

    def member(self, column: str, type_name: str, keys: Sequence[str]) -> str:
        """Return the whole value of a text column, because its cast to JSON may fail."""
        path = ", ".join(map(self.literal, keys))
        return self.text(f"{column} #> ARRAY[{path}]" if type_name in JSON_TYPES else column, type_name)

    def typed(self, text: str, type_name: str) -> str:
        """Cast a text. `character` alone would have one character."""
        return f"CAST({text} AS {'bpchar' if type_name == 'character' else type_name})"
