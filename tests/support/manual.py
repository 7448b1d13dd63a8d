"""Extracts the commands and code that the manual prints, and reads what they leave behind."""

import json
import re
from collections.abc import Iterator
from typing import Final

from mcp import StdioServerParameters
from mcp.client.client import Client

from tests.repo.tree import text

FENCE: Final = re.compile(r"^```(console|bash|sh)([^\n]*)\n(.*?)^```", re.MULTILINE | re.DOTALL)
LOGIN_LINK = "/login#"


def blocks(document: str) -> Iterator[tuple[str, str]]:
    """(language, commands) of each fenced block of shell commands."""
    for match in FENCE.finditer(text(document)):
        lines = match.group(3).splitlines()
        prompted = [line.removeprefix("$ ") for line in lines if line.startswith("$ ")]
        yield match.group(1), "\n".join(prompted if match.group(1) == "console" else lines)


def printed(page, example="", actual=""):
    """Return the lines of each `sh` block."""
    found = [block for language, block in blocks(f"docs/tutorials/{page}") if language != "console"]
    return [block.replace(example, actual).splitlines() for block in found]


def installed_client(file):
    """Connect as the client would, from the entry that `--install` wrote to its file."""
    return Client(StdioServerParameters(**json.loads(file.read_text())["mcpServers"]["remit"]))


def claude_code(terminal):
    return installed_client(terminal.folder / ".claude.json")


def connector_block(language):
    [block] = re.findall(rf"(?ms)^```{language}\n(.*?)^```", text("docs/tutorials/connector.md"))
    return block


def percents(folder):
    return [json.loads(file.read_text())["percent"] for file in sorted(folder.glob("checkout.*.json"))]
