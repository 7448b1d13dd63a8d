"""A reader's terminal, which runs the manual's commands in an empty account."""

import contextlib
import os
import re
import select
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

WAIT_S = 180
REMIT = Path(sys.executable).with_name("remit")


class Terminal:
    def __init__(self, folder, cleanup):
        self.folder, self._cleanup = folder, cleanup
        (folder / "bin").mkdir()
        path = os.pathsep.join([str(folder / "bin"), str(REMIT.parent), os.environ["PATH"]])
        self.variables = {"HOME": str(folder), "PATH": path}

    def provide(self, name, script):
        """Put a shell script on the PATH in place of a program."""
        (program := self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)

    def run(self, line, answers=()):
        """Run a line to its end and return its output. Each question gets the next answer, or else Enter."""
        with Job(self, line) as job:
            job.read_until(None, answers)
            assert job.process.wait(WAIT_S) == 0, job.output
        return job.output

    def start(self, line, ready):
        """Start a line that keeps running, and wait until its output matches `ready`."""
        job = self._cleanup.enter_context(Job(self, line))
        job.read_until(ready)
        return job


class Job:
    def __init__(self, terminal, line):
        self.output, (self._keyboard, screen) = "", os.openpty()
        program, *arguments = shlex.split(line, comments=True)
        words = [REMIT, *arguments] if program == "remit" else ["bash", "-ec", f"{line}\nwait"]
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), screen)
        self.process = subprocess.Popen(
            words, cwd=terminal.folder, env=terminal.variables, start_new_session=True, **streams
        )
        os.close(screen)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self._keyboard)

    def read_until(self, pattern, answers=()):
        """Read until the output matches, or with None until the program ends."""
        answers, deadline = iter(answers), time.monotonic() + WAIT_S
        while pattern is None or not re.search(pattern, self.output):
            assert time.monotonic() < deadline, self.output
            ended, chunk = self.process.poll() is not None, b""
            if select.select([self._keyboard], [], [], 0.1)[0]:
                with contextlib.suppress(OSError):  # nobody has the terminal open any more
                    chunk = os.read(self._keyboard, 65_536)
            if ended and not chunk:
                assert pattern is None, self.output
                return
            self.output += chunk.decode(errors="replace")
            if chunk and self.output.endswith(": "):
                os.write(self._keyboard, f"{next(answers, '')}\n".encode())

    def stop(self):
        self.process.terminate()
        self.read_until(None)
        assert self.process.returncode == 0, self.output
