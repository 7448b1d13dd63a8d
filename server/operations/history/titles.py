"""Finds the commands whose title an operator typed in place of an ID."""

from typing import Final

from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.search import OPEN
from execution.text.titles import shorten_title
from execution.views.search import SearchCriteria, search, search_words
from execution.views.titles import command_title, quoted_title

_CANDIDATES_MAX: Final = 100


def commands_titled(conn: Connection, tenant: str, typed: str) -> list[str]:
    """Describe the commands whose title contains the text, unfinished ones first."""
    wanted = _comparable(shorten_title(typed))
    if not wanted:
        return []
    # The index lacks the titles that previews make, so unfinished and recent commands are read too.
    searches = (
        SearchCriteria(tenant=tenant, state=OPEN, text=typed),
        SearchCriteria(tenant=tenant, state=OPEN),
        SearchCriteria(tenant=tenant),
        SearchCriteria(tenant=tenant, text=typed),
    )
    command_ids = dict.fromkeys(each for criteria in searches for each in search(conn, criteria, _CANDIDATES_MAX)[0])
    titles = {each: command_title(registry.load_saga(conn, each)) for each in command_ids}
    return [f"{each} ({quoted_title(title)})" for each, title in titles.items() if wanted in _comparable(title)]


def _comparable(title: str) -> str:
    """`remit ls` puts a title in quotation marks, and changes those within it."""
    return " ".join(search_words(title.replace('"', "").replace("'", "")))
