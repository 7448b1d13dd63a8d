"""A home whose commands and servers each run as a process with a preloaded library."""

import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from tests.support.desk import Finished
from tests.system.e2e.world import Home, environment

COMMAND_MAX_S: Final = 120.0


@dataclass(frozen=True, slots=True)
class PreloadedHome(Home):
    """extra: what the environment names, LD_PRELOAD among it. program: what is run instead of `python -m server`."""

    extra: Mapping[str, str] = field(default_factory=dict)
    program: tuple[str, ...] = ("-m", "server")

    def remit(self, *arguments: str, as_json: bool = True) -> Finished:
        words = [sys.executable, *self.program, *arguments, "--home", str(self.path), *(["--json"] if as_json else [])]
        ended = subprocess.run(
            words, env=environment(**self.extra), capture_output=True, text=True, timeout=COMMAND_MAX_S, check=False
        )
        return Finished(ended.returncode, ended.stdout, ended.stderr)

    def serving(self, *options: str) -> list[str]:
        token = ("--token-file", str(self.token))
        return [sys.executable, *self.program, "serve", "--home", str(self.path), *token, *options]

    def hosted(self, *options: str) -> list[str]:
        return self.serving(*options)
