"""Keeps left-out values out of MySQL's errors."""

import re
from collections.abc import Collection
from typing import Final

from adapters.database.rows.catalog import Table
from adapters.database.rows.hidden_errors import HiddenErrors, trigger_message
from remit import Rejected

_WITHOUT_VALUES: Final = re.compile(
    r"(Cannot (add|delete) or update a \w+ row|Check constraint|CONSTRAINT `|(Column|Field|Unknown column) '"
    r"|(Data too long|Data truncated|Out of range value) for column|[\w ]+ command denied|Query execution was"
    r"|The user specified as a definer|Table '|Subquery returns|Division by 0|Duplicate entry for key).*"
)
_WITH_VALUE: Final = re.compile(r"(Duplicate entry|Incorrect \w+ value:) .*(for (?:key|column) .*)", re.S)


class MysqlHiddenErrors(HiddenErrors):
    """A trigger can give its error any number, so only the server's own wordings are recognized."""

    def cleaned(self, error: Rejected, tables: Collection[Table]) -> str:
        if _WITHOUT_VALUES.fullmatch(error.message):
            return error.message
        if found := _WITH_VALUE.fullmatch(error.message):
            return f"{found[1]} '…' {found[2]}"
        return trigger_message(error.message.removesuffix("."), tables)
