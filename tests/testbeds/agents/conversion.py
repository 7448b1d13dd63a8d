"""`python -m tests.testbeds.agents.conversion PROGRAM FOLDER TOOLS`: a program offers a list of tools to its model.

It runs inside the isolation. TOOLS is a JSON file. The program's request is written to FOLDER/request.json.
"""

import json
import os
import sys
import time
from pathlib import Path
from typing import Final

from tests.testbeds.agents.isolation import start_loopback
from tests.testbeds.agents.model import Call, Script
from tests.testbeds.agents.programs import PROGRAMS, AgentProgram, OpencodeWithGemini
from tests.testbeds.tools_mcp import Upstream

START_MAX_S: Final = 300
CONVERTERS: Final = {each.name: each for each in (*PROGRAMS.values(), OpencodeWithGemini) if each.sends_schemas}


def until_offered(program: AgentProgram, name: str) -> Script:
    """A program may begin its turn before its servers are connected. Each call makes it ask the model again."""
    deadline_s = time.monotonic() + START_MAX_S
    while program.model.find(name) is None and time.monotonic() < deadline_s:
        time.sleep(2)
        yield Call("not_a_tool", {"differs": deadline_s - time.monotonic()})


def main(name: str, folder: Path, tools_file: Path) -> None:
    start_loopback()
    tools = json.loads(tools_file.read_text())
    program = CONVERTERS[name](folder, os.environ["PATH"])
    program.environment["ENABLE_TOOL_SEARCH"] = "false"  # otherwise Claude Code sends only the tools' names
    server = Upstream(folder / "server", *tools)
    (server.folder / "one_page").touch()  # as Remit lists them; Gemini CLI reads no second page
    program.add_server("remit", server.command, blocked=())
    program.take_turn(until_offered(program, tools[0]["name"]))
    (folder / "request.json").write_text(json.dumps(program.model.request))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
