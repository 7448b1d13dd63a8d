"""Runs `remit wrap` as an operator at a terminal does."""

import asyncio
import io
import re
import sys
from unittest.mock import patch

from server.cli.main import run
from tests.support.desk import _captured, _text
from tests.support.wrapping.jobs.checks import SERVER

QUESTIONS_MAX = 20


class Terminal(io.StringIO):
    """`answers` has what the operator types, by a pattern for its question. Any other question gets Enter."""

    def __init__(self, answers):
        super().__init__()
        self.unused = dict(answers)
        self.typed = []
        self.screen = None
        self._answered_up_to = 0

    @property
    def transcript(self):
        return _text(self.screen)

    def isatty(self):
        return True

    def readline(self, size=-1):
        assert len(self.typed) < QUESTIONS_MAX, self.transcript
        question = " ".join(self.transcript[self._answered_up_to :].split())
        pattern = next((each for each in self.unused if re.search(each, question)), None)
        answer = self.unused.pop(pattern, "")
        self.typed.append(answer)
        self.screen.write(f"{answer}\n")
        self._answered_up_to = len(self.transcript)
        return f"{answer}\n"

    async def wrap(self, home, command):
        with _captured() as (self.screen, _), patch.multiple(sys, stdin=self, stderr=self.screen):
            code = await asyncio.to_thread(run, ["wrap", SERVER, "--home", str(home), "--", *map(str, command)])
        assert code == 0, self.transcript
        assert not self.unused, f"setup never asked about {list(self.unused)}:\n{self.transcript}"
