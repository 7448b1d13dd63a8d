"""Finds the wrapped servers whose files are older than the approval of reads that are given a URL."""

import json
import tomllib
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache

from server.configuration.loader import Config, ConfigError
from server.intents.loading import server_text
from server.intents.wrapped import url_calls
from server.runtime.conditions.pending_default import PendingDefault


def find_unguarded_reads(config: Config) -> Iterator[PendingDefault]:
    """Such a file keeps its behaviour, because a program may expect these reads to return at once."""
    for name, section in config.settings.intent.items():
        with suppress(ConfigError, ValueError):  # an invalid file is reported when it is loaded
            text = server_text(config, name, config.path(section.file)) if section.file else None
            if text and _has_unguarded_read(text):
                yield PendingDefault(
                    headline=f"Agents can give the reads of {name} a URL without approval, which could send data out.",
                    step=f"Run `remit wrap {name}` and then `remit up`. To keep it so, add "
                    f"`{url_calls.KEY} = false` at the top of {section.file}.",
                )


@lru_cache(maxsize=128)
def _has_unguarded_read(text: str) -> bool:
    file = tomllib.loads(text)
    if url_calls.KEY in file:
        return False
    tables = (table for table in file.get("tools", {}).values() if isinstance(table, dict))
    for table in (table for table in tables if url_calls.KEY not in table):
        schema = json.loads(str(table.get("input_schema")))
        if isinstance(schema, dict) and url_calls.is_read_by_mark(table, schema):
            return True
    return False
