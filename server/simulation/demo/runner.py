"""Runs a demo script in a new home, cleans up however it ends, and reports the result."""

import asyncio
import json
import shlex
import signal
import sys
import tempfile
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any

from server.exits import CommandFailed, ExitCode
from server.simulation.demo.context import DemoRun
from server.simulation.demo.narration import Narrator
from server.simulation.demo.processes import DemoProcesses


def run_script[T](script: Callable[[DemoRun], Awaitable[T]], keep: Path | None, teller: Narrator) -> tuple[T, float]:
    """Return the script's result and its duration in seconds. The home is temporary unless `keep` names it."""
    if keep is not None and keep.exists() and (not keep.is_dir() or any(keep.iterdir())):
        raise CommandFailed(
            "home_exists", f"{keep} already exists and is not empty.", "Pass another directory to --keep."
        )
    with tempfile.TemporaryDirectory(prefix="remit-demo-") as folder:
        home = Path(folder) / "home" if keep is None else keep.absolute()
        try:
            return asyncio.run(_run_timed_script(script, DemoRun(DemoProcesses(Path(folder)), home, teller)))
        except asyncio.CancelledError:  # treat SIGTERM and SIGHUP like Ctrl-C
            raise KeyboardInterrupt from None


async def _run_timed_script[T](script: Callable[[DemoRun], Awaitable[T]], play: DemoRun) -> tuple[T, float]:
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    assert task is not None
    for number in (signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(number, task.cancel)
    started_s = loop.time()
    async with play.stage:
        result = await script(play)
    return result, round(loop.time() - started_s, 1)


def report_result(
    results: Mapping[str, Any], wrong: list[str], keep: Path | None, teller: Narrator, *, as_json: bool
) -> int:
    """Print whether the demo passed and return the exit code."""
    for line in wrong:
        teller.say(f"WRONG: {line}", "bold red")
    verdict = "Demo passed" if not wrong else "Demo failed"
    teller.say(f"{verdict} in {results['seconds']:.0f} s.", "bold red" if wrong else "bold green")
    if keep is not None:
        teller.say(f"To explore the demo's home, run: remit ls --home {shlex.quote(str(keep))}")
    if as_json:
        home = None if keep is None else str(keep.absolute())
        sys.stdout.write(json.dumps({"ok": not wrong, "differences": wrong, **results, "home": home}, indent=2) + "\n")
    return ExitCode.FAILED if wrong else ExitCode.OK
