"""The expressions for the rows that have secrets."""

from collections.abc import Sequence

from adapters.database.privacy.probes.sql import ProbeSql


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

    def member(self, column: str, type_name: str, keys: Sequence[str]) -> str:
        """Return the whole value of a text column, because its cast to JSON may fail."""
        path = ", ".join(map(self.literal, keys))
        return self.text(f"{column} #> ARRAY[{path}]" if type_name in ("json", "jsonb") else column, type_name)

    def typed(self, text: str, type_name: str) -> str:
        """Cast a text. `character` alone would have one character."""
        return f"CAST({text} AS {'bpchar' if type_name == 'character' else type_name})"
