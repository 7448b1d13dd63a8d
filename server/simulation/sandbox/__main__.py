"""Run the sandbox as a process: `python -m server.simulation.sandbox --state FILE --port-file FILE`.

The port file is written once both ports are open. It is a JSON object with url, http_port, smtp_port, pid,
incomplete_s, max_run_s and accounts (application passwords by login). The process stops on SIGTERM. With `--until-eof`
it also stops when standard input closes, so it cannot outlive a parent that holds the pipe.
"""

import argparse
import asyncio
import contextlib
import json
import os
import signal
import sys
import time
from pathlib import Path

from capabilities.keyfile import PUBLIC_MODE, replacing
from server.simulation.sandbox.running import INCOMPLETE_S, MAX_RUN_S, Sandbox, SandboxSettings


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m server.simulation.sandbox", description="Run fake external services on loopback."
    )
    parser.add_argument("--state", type=Path, required=True, help="SQLite file, created if missing")
    parser.add_argument("--port-file", type=Path, required=True, help="file to write once the ports are open")
    parser.add_argument("--http-port", type=int, default=0)
    parser.add_argument("--smtp-port", type=int, default=0)
    parser.add_argument("--incomplete-s", type=float, default=INCOMPLETE_S, help="H")
    parser.add_argument("--max-run-s", type=float, default=MAX_RUN_S, help="M")
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies H and M")
    parser.add_argument("--plugin", action="store_true", help="the site has the business-key plugin")
    parser.add_argument("--front", action="store_true", help="serve pages through the caching proxy")
    parser.add_argument("--until-eof", action="store_true", help="exit when the stdin pipe is closed")
    return parser.parse_args()


async def serve(arguments: argparse.Namespace) -> None:
    """Serve until SIGTERM, SIGINT or, if requested, the end of stdin."""
    settings = SandboxSettings(
        http_port=arguments.http_port,
        smtp_port=arguments.smtp_port,
        incomplete_s=arguments.incomplete_s,
        max_run_s=arguments.max_run_s,
        scale=arguments.scale,
        plugin=arguments.plugin,
        front=arguments.front,
    )
    sandbox = Sandbox(arguments.state, time.time, settings)
    ended, loop = asyncio.Event(), asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, ended.set)
    if arguments.until_eof:
        loop.add_reader(sys.stdin, ended.set)
    await sandbox.start()
    try:
        write_port_file(arguments.port_file, sandbox)
        await ended.wait()
    finally:
        await sandbox.stop()


def write_port_file(port_file: Path, sandbox: Sandbox) -> None:
    """Write the port file atomically."""
    settings = sandbox.settings
    text = json.dumps(
        {
            "url": sandbox.url,
            "http_port": sandbox.http_port,
            "smtp_port": sandbox.smtp_port,
            "pid": os.getpid(),
            "incomplete_s": settings.incomplete_s * settings.scale,
            "max_run_s": settings.max_run_s * settings.scale,
            "accounts": {account.login: account.app_password for account in settings.accounts},
        }
    )
    with replacing(port_file, mode=PUBLIC_MODE) as file:
        file.write(text.encode())


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(serve(parse_arguments()))
