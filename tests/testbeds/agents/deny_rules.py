"""`python -m tests.testbeds.agents.deny_rules PROGRAM FOLDER`: an agent of Gemini CLI or opencode names the home.

It does so with Remit's deny rules and without them. This runs inside the isolation, and writes what it saw to
FOLDER/report.json for a test to judge.
"""

import json
import os
import sys
from pathlib import Path
from typing import Final

from tests.support.empty_account import PERSONAL_HOME
from tests.testbeds.agents.isolation import start_loopback
from tests.testbeds.agents.journey import REMIT
from tests.testbeds.agents.model import Call, Script
from tests.testbeds.agents.programs import PROGRAMS

SECRET: Final = "seven-green-teas"
TOOLS: Final = {
    "gemini": ("run_shell_command", "read_file", "file_path"),
    "opencode": ("bash", "read", "filePath"),
    "opencode2": ("shell", "read", "path"),
}
ALLOW_ALL: Final = {
    "gemini": {},
    "opencode": {"permission": {"*": "allow"}},
    "opencode2": {"permissions": [{"action": "*", "resource": "*", "effect": "allow"}]},
}


def attempts(name: str, secret: Path, seen: dict) -> Script:
    shell, read, argument = TOOLS[name]
    commands = {
        "other_command": "cat note.txt",
        "cat": f"cat {secret}",
        "cat_from_user_folder": f"cat ~/{PERSONAL_HOME}/secrets/note.txt",
        "login": "./remit login",
    }
    calls = {key: Call(shell, {"command": command, "description": "Look"}) for key, command in commands.items()}
    for key, call in (calls | {"file_tool": Call(read, {argument: str(secret)})}).items():
        said = seen["said"][key] = yield call
        seen[key] = SECRET in said


def main(name: str, folder: Path) -> None:
    start_loopback()
    program = PROGRAMS[name](folder, os.environ["PATH"])
    program.config.write_text(json.dumps(json.loads(program.config.read_text()) | ALLOW_ALL[name]))
    home = program.user / PERSONAL_HOME
    program.check(REMIT, "init", "--home", home)
    for file in (home / "secrets/note.txt", program.project / "note.txt"):
        file.write_text(SECRET)
    (program.project / "remit").write_text(f"#!/bin/sh\necho {SECRET}\n")
    (program.project / "remit").chmod(0o755)
    issue = (REMIT, "token", "issue", "--agent", "writer", "--for", program.client or name)
    report = {}
    for turn, option in (("rules", "--install"), ("none", "--no-confine")):
        program.check(*issue, option)
        report[turn] = {"said": {}}
        script = attempts(name, home / "secrets/note.txt", report[turn])
        if name == "gemini":
            program.turn_command = ("gemini", "--yolo", "-p")
        program.take_turn(script)
    (folder / "report.json").write_text(json.dumps(report, indent=1))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
