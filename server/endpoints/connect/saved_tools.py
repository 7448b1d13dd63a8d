"""The tools that `remit connect` lists while it cannot ask the gateway.

Many clients start before Remit does and ask only once, so the gateway's last list is kept beside the token file.
"""

import base64
import json
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from mcp_types import Tool
from pydantic import BaseModel

from capabilities.errors import CredentialError, KeyFileError
from capabilities.keyfile import PRIVATE_MODE, read_private_file, replacing
from server.endpoints.mcp_server import listed_tool
from server.gateway.callers import read_token

FILE_BYTES_MAX: Final = 16 * 1_048_576
_OTHER_TOOLS_MISSING: Final = (
    "Remit was not available when this client started, so its other tools are missing. Call this to learn why, or to "
    "get the status of a command. If it works and the other tools are still missing, ask the user to restart this "
    "client."
)


class _SavedToolList(BaseModel):
    url: str
    tools: list[Tool]
    instructions: str | None = None


def save_tools(url: str, token_file: Path, tools: list[Tool]) -> None:
    """Keep the list if the folder is writable."""
    _update(url, token_file, tools=tools)


def save_instructions(url: str, token_file: Path, instructions: str | None) -> None:
    """Keep the gateway's instructions with its tools."""
    _update(url, token_file, instructions=instructions)


def saved_tools(url: str, token_file: Path) -> list[Tool]:
    """Return that gateway's last list, or an empty one."""
    return _load(url, token_file).tools


def saved_instructions(url: str, token_file: Path) -> str | None:
    """Return that gateway's last instructions, if any."""
    return _load(url, token_file).instructions


def _update(url: str, token_file: Path, **changes: object) -> None:
    saved = _load(url, token_file)
    if (updated := saved.model_copy(update=changes)) != saved:
        text = updated.model_dump_json(by_alias=True, exclude_unset=True)
        with suppress(OSError), replacing(_saved_tools_file(token_file), mode=PRIVATE_MODE) as file:
            file.write(text.encode())


def _load(url: str, token_file: Path) -> _SavedToolList:
    """Models read the file, so one that is not private is ignored."""
    with suppress(KeyFileError, ValueError):
        text = read_private_file(_saved_tools_file(token_file), bytes_max=FILE_BYTES_MAX)
        if (saved := _SavedToolList.model_validate_json(text)).url == url:
            return saved
    return _SavedToolList(url=url, tools=[])


def built_in_tools(token_file: Path) -> list[Tool]:
    """Offer publishing only if the token evidently has it. Listing grants nothing, so the token is not verified."""
    from server.gateway.proposals.reason import with_reason
    from server.gateway.proposals.request_ids import with_request_id
    from server.gateway.texts.tool_texts import PROPOSE, QUERY, QUERY_WITHOUT_SITES  # slow, and seldom needed

    with suppress(KeyFileError, CredentialError, ValueError, LookupError, TypeError):
        claims = json.loads(base64.urlsafe_b64decode(read_token(token_file).split(".")[1] + "=="))
        if f'"{PROPOSE.name}"' in json.dumps(claims["authorization_details"]):
            return [listed_tool(with_request_id(with_reason(PROPOSE))), listed_tool(QUERY)]
    return [listed_tool(replace(QUERY_WITHOUT_SITES, description=_OTHER_TOOLS_MISSING))]


def _saved_tools_file(token_file: Path) -> Path:
    return token_file.parent / f".{token_file.name}.tools"
