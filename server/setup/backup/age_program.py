"""Runs the `age` program, for an installation without the package pyrage."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import BinaryIO, Final

_ERROR_BYTES_MAX: Final = 2_000


class AgeError(Exception):
    """The program failed. The message is what it printed, which can quote a private key."""


def is_installed() -> bool:
    """Whether the program and its key generator are on the PATH."""
    return all(map(shutil.which, ("age", "age-keygen")))


def new_key() -> tuple[str, str]:
    """Return a new private key and its public key."""
    printed = subprocess.check_output(["age-keygen"], stderr=subprocess.DEVNULL, text=True)  # noqa: S607 (from PATH)
    return printed.split()[-1], next(word for word in printed.split() if word.startswith("age1"))


def encrypt(source: BinaryIO, target: BinaryIO, recipients: Sequence[str]) -> None:
    """Encrypt a file that has not been read from. Raises AgeError, and the target's errors."""
    _run([f"--recipient={each}" for each in recipients], source, target)


def decrypt(source: BinaryIO, target: BinaryIO, keys: Sequence[str], scratch: Path) -> None:
    """Decrypt a stream. The private keys go through pipes, and reach no disk. Raises AgeError, OSError."""
    with ExitStack() as stack:
        copy = stack.enter_context(
            tempfile.TemporaryFile(dir=scratch)
        )  # the source may be a pipe that we have read from
        shutil.copyfileobj(source, copy)
        copy.seek(0)
        pipes = []
        for key in keys:
            reader, writer = os.pipe()
            stack.callback(os.close, reader)
            with open(writer, "w", encoding="utf-8") as pipe:
                pipe.write(f"{key}\n")
            pipes.append(reader)
        _run(["--decrypt", *(f"--identity=/dev/fd/{each}" for each in pipes)], copy, target, pipes)


def _run(options: Sequence[str], source: BinaryIO, target: BinaryIO, pipes: Sequence[int] = ()) -> None:
    command = ["age", *options]
    with tempfile.TemporaryFile() as errors:
        with subprocess.Popen(command, stdin=source, stdout=subprocess.PIPE, stderr=errors, pass_fds=pipes) as process:  # noqa: S603 (checked keys)
            assert process.stdout is not None
            shutil.copyfileobj(process.stdout, target)
        if process.returncode:
            errors.seek(0)
            raise AgeError(errors.read(_ERROR_BYTES_MAX).decode(errors="replace"))
