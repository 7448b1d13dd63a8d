"""Replays a page's `console` blocks on a terminal, and compares the output with what the page shows.

A page may leave out whole lines, and writes `…` for a part of one. A line indented by four spaces continues a command.
"""

import re

from rich.text import Text

from tests.repo.tree import text
from tests.system.e2e.terminal import WAIT_S, Job

TRANSCRIPTS = ("README.md", "docs/tutorials/getting-started.md", "docs/tutorials/database.md")
README, GETTING_STARTED, DATABASE_TUTORIAL = TRANSCRIPTS
COMMAND_ID = r"cmd_\w{26}"


def steps(page):
    """Yield each command with the lines that are shown below it."""
    for block in re.findall(r"(?ms)^```console\n(.*?)^```", text(page)):
        for command, shown in re.findall(r"(?m)^\$ (.*\n(?: {4}.*\n)*)((?:[^$].*\n)*)", block):
            yield command.replace("\\\n", "").strip(), shown.splitlines()


class Replay:
    """`ids` maps the page's command IDs to those of this run."""

    def __init__(self, terminal):
        self.terminal, self.ids, self.server = terminal, {}, None

    def run(self, command, shown=()):
        if command == "remit up":
            self.server = self.terminal.start(command, "/login#")
            output = self.server.output
        else:
            with Job(self.terminal, self._with_real_ids(command)) as job:
                job.read_until(None, re.findall(r"\[y/n\]: (\w+)", "\n".join(shown)))
                is_refused = any(line.startswith(("code:", "error_code:")) for line in shown)
                assert job.process.wait(WAIT_S) == int(is_refused), job.output
            output = job.output
        printed = (Text.from_ansi(line).plain.rstrip() for line in output.splitlines())
        for line in shown:
            assert any(self._matches(line, each) for each in printed), f"{line!r} is missing from:\n{output}"

    def _with_real_ids(self, line):
        return re.sub(COMMAND_ID, lambda found: self.ids[found[0]], line)

    def _matches(self, shown, printed):
        pattern = re.escape(shown).replace("…", ".*")
        pattern = re.sub(COMMAND_ID, lambda found: self.ids.get(found[0], f"(?P<{found[0]}>{COMMAND_ID})"), pattern)
        if match := re.fullmatch(pattern, printed):
            self.ids |= match.groupdict()
        return match is not None
