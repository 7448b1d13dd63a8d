"""Keeps setup's statements from stopping a replica that copies only the application's database.

`replicate-do-db` and `binlog-do-db` judge a statement by the session's default database, not by the objects that it
names. Such a replica may have neither Remit's database nor its logins, so it must skip the statements about those.
"""

from collections.abc import Sequence
from typing import Final

from adapters.database.mysql.names import quoted

NO_DATABASE: Final = "information_schema"
"""Every login can use it, and no filter lists it."""


def in_databases(*sections: tuple[str, Sequence[str]]) -> list[str]:
    """Join groups of statements, each of which runs with its own default database."""
    joined = []
    current = None
    for database, statements in sections:
        if statements and database != current:
            joined.append(f"USE {quoted(database)}")
            current = database
        joined += statements
    return joined
