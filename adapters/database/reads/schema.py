"""The tool `query_NAME_schema`: the tables that agents can use, with their columns, keys and comments."""

import re
from abc import abstractmethod
from fnmatch import fnmatchcase
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.privacy.column_types import TableName
from adapters.database.reads.results import RESULT_BYTES_MAX, json_size
from adapters.database.rows.refusals import why_closed
from adapters.database.settings import Settings
from adapters.database.tools import SchemaQuery
from remit import Call

_DESCRIBED_TABLES_MAX: Final = 100
_EXPLAINED_TABLES_MAX: Final = 3
TEXT_CHARS_MAX: Final = 500


class Schema(Part):
    """Describes the tables that agents can use."""

    @abstractmethod
    async def names(self, session: Session) -> dict[str, str]:
        """Return the names that agents use, by the key that the catalog uses."""

    @abstractmethod
    async def details(self, session: Session, chosen: dict[str, str]) -> list[dict[str, Any]]:
        """Describe the tables in a part of the result of `names`."""

    @abstractmethod
    async def closed_tables(self, session: Session) -> list[TableName]:
        """Return the tables and views that exist, but of which agents can read nothing."""


async def read_schema(call: Call[SchemaQuery, Database]) -> dict[str, Any]:
    """Describe the matching tables. Those that do not fit are only named, and the rest are counted."""
    settings = call.client.settings
    schema = Schema.of(settings.kind)()
    async with call.client.reading() as session:
        known = await schema.names(session)
        chosen = _matching(known, call.args.tables)
        fits = len(chosen) <= _DESCRIBED_TABLES_MAX
        tables = await schema.details(session, chosen if fits else {})
        closed = await _explain_closed(schema, session, known, call.args.tables)
    result: dict[str, Any] = {"dialect": settings.location.product}
    if closed:
        result["unreadable"] = closed
        if not chosen:
            return result | _names_only(list(known.values()), "These other tables can be read.")
    if known and not chosen:
        return result | _names_only(list(known.values()), "No table matches. These tables exist.")
    if fits and (len(tables) <= 1 or json_size(tables) <= RESULT_BYTES_MAX):
        return result | {"tables": tables}
    return result | _names_only(list(chosen.values()), "There are too many tables to describe. Name some in `tables`.")


async def _explain_closed(schema: Schema, session: Session, known: dict[str, str], wanted: str) -> str:
    """Explain the tables that the agent named and cannot read. A pattern reveals no name that is left out."""
    settings = session.settings
    words = set(_words(wanted)).difference(name.lower().replace('"', "") for name in known.values())
    if not words:
        return ""
    sentences = []
    for name in await schema.closed_tables(session):
        is_named = not words.isdisjoint((name[1].lower(), ".".join(name).lower()))
        is_similar = any(fnmatchcase(name[1].lower(), f"*{word}*") for word in words)
        if not settings.location.is_remits(name) and (is_named or (is_similar and not settings.hides(*name))):
            sentences.append(why_closed(settings, name, f"The table {settings.location.label('.'.join(name))}"))
    return " ".join(sentences[:_EXPLAINED_TABLES_MAX])


def _words(wanted: str) -> list[str]:
    plain = re.sub('["`]', "", wanted.lower()).replace("%", "*")
    return [word.strip() for word in re.findall(r"[^,\s][^,]*", plain)]


def _names_only(names: list[str], note: str) -> dict[str, Any]:
    room = RESULT_BYTES_MAX
    shown = [name for name in names if (room := room - json_size(name)) >= 0]
    more = f" {len(names) - len(shown)} more are not listed." if len(shown) < len(names) else ""
    return {"note": note + more, "table_names": shown}


def _matching(known: dict[str, str], wanted: str) -> dict[str, str]:
    """A word that is a table's whole name selects only that table."""
    words = _words(wanted)
    plain = {key: name.lower().replace('"', "") for key, name in known.items()}
    found = set()
    for word in words:
        exact = [key for key, name in plain.items() if word in (name, f"public.{name}", name.rpartition(".")[2])]
        found.update(exact or [key for key, name in plain.items() if fnmatchcase(name, f"*{word}*")])
    return {key: name for key, name in known.items() if key in found or not words}


def with_masks(settings: Settings, name: tuple[str, str], table: dict[str, Any]) -> dict[str, Any]:
    """List the masked columns apart from those that are only left out, and drop the empty fields."""
    hidden = table.get("left_out", ())
    masked = [column for column in hidden if settings.masks(*name, column)]
    table = table | {"left_out": [column for column in hidden if column not in masked], "masked": masked}
    return {key: value for key, value in table.items() if value}
