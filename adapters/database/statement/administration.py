"""The advice for statements that neither tool runs, because they change no rows that Remit could show or restore."""

from typing import Final

from adapters.database.statement.maintenance_advice import GIVE_SQL_TO_PERSON, advice_on_function, advice_on_statement
from adapters.database.statement.text import Fragment

_SCHEMA_CHANGES: Final = ("create", "alter", "drop", "rename", "comment", "grant", "revoke", "reassign", "security")
_MAINTENANCE: Final = (
    *("vacuum", "analyze", "analyse", "reindex", "cluster", "refresh", "checkpoint"),
    *("optimize", "repair", "flush", "kill", "purge", "install", "uninstall"),
    *("check", "checksum", "pragma", "reset", "stop", "shutdown", "restart", "xa"),
)
_MAINTENANCE_PHRASES: Final = {
    "set": ("global", "persist", "persist_only"),
    "commit": ("prepared",),
    "rollback": ("prepared",),
    "start": ("replica", "slave"),
    "change": ("replication", "master"),
}
"""The second words after which a statement concerns the server, and not its own session."""
_NO_MAINTENANCE: Final = f"Remit does not run maintenance statements. {GIVE_SQL_TO_PERSON}"
_NEW_COLUMN: Final = (
    "Adding a column is the job of a migration, so that the application's code and its other databases get it too. "
    f"Write one with the application's migration tool. {GIVE_SQL_TO_PERSON}"
)
_DROPPED_INDEX: Final = (
    "Dropping an index is the job of a migration, or of the database's owner. Remit drops only an index that it has "
    f"created, as the undo of that command. {GIVE_SQL_TO_PERSON}"
)
_CONSTRAINT_WORDS: Final = ("constraint", "primary", "unique", "foreign", "check", "exclude", "index", "key")
ADMINISTRATION: Final = {
    **dict.fromkeys(
        _SCHEMA_CHANGES,
        f"Remit does not change schemas or privileges. {GIVE_SQL_TO_PERSON} It may belong in the application's "
        "migration tool.",
    ),
    **dict.fromkeys(_MAINTENANCE, _NO_MAINTENANCE),
}
"""By a statement's first word."""


def about_administration(text: Fragment) -> str:
    """Return the advice for such a statement, or an empty string for any other."""
    if advice := advice_on_statement(text):
        return f"This tool runs no maintenance statements. {advice}"
    if (text.at(0), text.at(1)) == ("drop", "index"):
        return _DROPPED_INDEX
    if (text.at(0), text.at(1)) == ("alter", "table"):
        addition = text[text.find("add") :]
        if addition and addition.at(1) not in _CONSTRAINT_WORDS:
            return _NEW_COLUMN
    if text.at(1) in _MAINTENANCE_PHRASES.get(text.at(0), ()):
        return _NO_MAINTENANCE
    return ADMINISTRATION.get(text.at(0), "")


def about_effects(function: str) -> str:
    """Return the advice for a SELECT that is meant to change something, such as a sequence or a session."""
    advice = advice_on_function(function) or GIVE_SQL_TO_PERSON
    return f"Remit does not call a function such as {function} for its effects. {advice}"
