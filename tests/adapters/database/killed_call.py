"""Applies a write or an undo in a process that kills itself at one point."""

import asyncio
import os
import pickle
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from adapters.database.connection.client import Database
from adapters.database.settings import Settings
from adapters.database.write.tool import SQL_WRITE
from execution.intents.model import Secret
from tests.adapters.database.killing import AFTER_COMMIT, BEFORE_COMMIT, fault_at
from tests.repo.tree import ROOT

PASSWORDS = {"reader_password", "writer_password"}


def apply_and_die(call, point, folder):
    """Return whether the process got to `point`. A number beyond the last statement kills it before the commit."""
    passwords = {name: secret.get() for name in PASSWORDS if (secret := getattr(call.settings, name))}
    file = folder / "call"
    settings = call.settings.model_dump(exclude=PASSWORDS)
    file.write_bytes(pickle.dumps((replace(call, client=None, settings=None), settings, passwords, point)))
    command = [sys.executable, "-m", "tests.adapters.database.killed_call", file]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120)
    assert ended.returncode == -signal.SIGKILL, ended.stderr
    return ended.stdout.strip() == str(point)


def killing_at(point):
    def kill(_):
        print(point, flush=True)
        os.kill(os.getpid(), signal.SIGKILL)

    return fault_at(point, kill)


async def main(call, options, passwords, point):
    settings = Settings(**options, **{name: Secret(password) for name, password in passwords.items()})
    operation = SQL_WRITE.undo if call.original else SQL_WRITE
    with killing_at(point), killing_at(AFTER_COMMIT if point == AFTER_COMMIT else BEFORE_COMMIT):
        await operation.apply(replace(call, client=Database(settings), settings=settings))


if __name__ == "__main__":
    asyncio.run(main(*pickle.loads(Path(sys.argv[1]).read_bytes())))
