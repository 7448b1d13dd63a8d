"""Remembers what the reference servers list, because `remit wrap` starts a server twice and that costs up to 4 s."""

import copy
from contextlib import contextmanager
from unittest.mock import patch

from server.setup.wrapping import mcp_source
from tests.testbeds.clients import cache

FOLDERS = tuple(f"{cache().parent / name}/" for name in ("mcp-servers", "older-mcp-servers", "mcp-server-git"))
_ask_server = mcp_source._ask_server
_listings = {}


def _ask_once(**server):
    program = next((word for word in server.get("command", ()) if word.startswith(FOLDERS)), None)
    if program is None or server.get("roots"):
        return _ask_server(**server)
    key = program, "launcher" in server
    if key not in _listings:
        _listings[key] = _ask_server(**server)
    return copy.deepcopy(_listings[key])


@contextmanager
def remembered_listings():
    """During the block, only the first wrap of each reference server starts it. Workers start it as usual."""
    with patch.object(mcp_source, "_ask_server", _ask_once):
        yield
