"""Gives a query the pseudonyms of masked columns, which views of the owner compute."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from adapters.database.connection.session import Session
from adapters.database.mysql.inspection.inventory import describe
from adapters.database.mysql.inspection.readable_columns import readable_types, refuse_unchecked_joins
from adapters.database.mysql.names import database_name, masked_tables, masking_view, quoted, remit_database
from adapters.database.privacy.masks import MaskedQuery, Masks
from adapters.database.statement.text import Fragment, fold, tokenize
from remit import Rejected


class MysqlMasks(Masks):
    """Pseudonyms by the key of a row."""

    async def rewrite(self, session: Session, sql: str) -> MaskedQuery | None:
        """Shadow each table with a WITH query. The query itself stays outermost, so its ORDER BY still applies."""
        settings = session.settings
        database = database_name(settings)
        text = tokenize(sql, "mysql")
        shadows = []
        renamed = {}
        masked = []
        for table in masked_tables(settings):
            if fold(table) in text.names:
                query, columns = await _shadow(session, table)
                name = quoted(f"masked {table}" if _defines(text, fold(table)) else table)
                shadows.append(f"{name} AS ({query})")
                renamed[fold(database), fold(table)] = name
                masked += [f"{table}.{column}" for column in columns]
        if not shadows:
            return None
        body = tokenize(text.replacing(renamed), "mysql")
        replaced = [table for table in masked_tables(settings) if _is_shadowed(body, fold(table))]
        await refuse_unchecked_joins(session, text, replaced)
        if body.at(0) != "with":
            return MaskedQuery(f"WITH {', '.join(shadows)} {body}", masked)
        start = 2 if body.at(1) == "recursive" else 1
        return MaskedQuery(f"{body[:start]} {', '.join(shadows)}, {body[start:]}", masked)


def _is_shadowed(text: Fragment, name: str) -> bool:
    """Return whether each use of a table's name refers to the WITH query that has its pseudonyms."""
    uses = [index for index, token in enumerate(text.tokens) if token.text.lower() == name.lower()]
    is_plain = all(text.tokens[index].text == name and text.at(index - 1) != "." for index in uses)
    has_inner_with = "with" in text[1:].words  # on MariaDB, that does not see the outer WITH queries
    return is_plain and name in text.names and not has_inner_with and not _defines(text, name)


def _defines(text: Fragment, name: str) -> bool:
    """Return whether the query has a WITH query of this name."""
    places = (index for index, token in enumerate(text.tokens) if token.text == name and token.depth == 0)
    return any((text.at(index + 1), text.at(index + 2)) == ("as", "(") for index in places)


async def _shadow(session: Session, table: str) -> tuple[str, list[str]]:
    """Return a query for the table's readable and masked columns, and the names of the masked ones."""
    settings = session.settings
    database = database_name(settings)
    view = (remit_database(settings), masking_view(settings, table))
    in_view = [name for name, *_ in (await describe(session, *view))[0]]
    readable = await readable_types(session, [table.lower()])
    if not in_view or ((database, table) in readable and await _lacks_key(session, table, view)):
        problem = f"The masks of {table} need a view, a key or a column that no longer exists."
        raise Rejected("mask_broken", f"{problem} An operator must run `remit wrap` again.")
    columns, indexes, *_ = await describe(session, database, table)
    masked = [name for name in in_view if settings.masks(database, table, name)]
    key = [name for name in in_view if name not in masked]
    aliases = dict.fromkeys(in_view, "v")
    source = f"{quoted(*view)} v"
    primary_key = {row[1] for row in indexes if row[0] == "PRIMARY"}
    if key and set(key) == primary_key:
        aliases |= dict.fromkeys(readable.get((database, table), ()), "t")
        same_row = " AND ".join(f"t.{quoted(name)} = v.{quoted(name)}" for name in key)
        source += f" JOIN {quoted(database, table)} t ON {same_row}"
    items = ", ".join(f"{aliases[name]}.{quoted(name)}" for name, *_ in columns if name in aliases)
    return f"SELECT {items} FROM {source}", masked


async def _lacks_key(session: Session, table: str, view: tuple[str, str]) -> bool:
    """Return whether the masks' key is gone, without which the view has no rows."""
    test = f"SELECT EXISTS (SELECT 1 FROM {quoted(table)}) AND NOT EXISTS (SELECT 1 FROM {quoted(*view)})"
    return (await session.run(test)).rows == [("1",)]
