"""Changes in batches on MySQL and MariaDB."""

from __future__ import annotations

from adapters._database.batches.batcher import Batcher, Key


class MysqlBatcher(Batcher):
    """An ENUM sorts by its position, and a TIMESTAMP is compared in local time, which repeats an hour."""

    unordered_types = ("enum", "set", "bit", "float", "timestamp")

    def compared(self, operator: str, key: Key) -> str:
        """The servers scan the whole index for `(a, b) > (1, 2)`."""
        *leading, (last, value) = zip(self.key_columns, self._literals(key), strict=True)
        condition = f"{last} {operator} {value}"
        for column, value in reversed(leading):
            condition = f"{column} = {value} AND ({condition})"
            if operator != "=":
                condition = f"{column} {operator[0]} {value} OR {condition}"
        return f"({condition})"
