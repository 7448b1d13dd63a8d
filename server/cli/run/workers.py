"""`remit workers`: lists the running workers."""

from dataclasses import asdict
from typing import TYPE_CHECKING

import typer

from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, render_table, text_line

if TYPE_CHECKING:
    from execution.store.fleet.workers import Heartbeat
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("workers")(list_workers)


def list_workers(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List the running workers on all hosts.

    A worker that was killed stays in the list for 30 seconds.
    """
    from execution.text.timestamps import format_timestamp
    from server.doctor.fleet import worker_differences

    live, now_ms = with_installation(home, _load_live_workers)
    data = [
        asdict(each) | {"config_digest": each.config_digest, "seen_at": format_timestamp(each.seen_at_ms)}
        for each in live
    ]
    rows = [
        (
            each.host,
            each.pid,
            each.version,
            "draining" if each.draining else "active",
            each.running,
            each.config_digest,
            f"{max(0, now_ms - each.seen_at_ms) // 1000} s ago",
        )
        for each in live
    ]
    listed = render_table(("host", "pid", "version", "state", "commands", "configuration", "seen"), rows)
    Output(as_json).show(
        {"workers": data},
        listed if live else text_line("No worker is running. Start one with `remit worker`."),
        *(text_line(f"Warning: {found.detail}.", "yellow") for found in worker_differences(live)),
    )


async def _load_live_workers(at: Installation) -> tuple[tuple[Heartbeat, ...], int]:
    from execution.store.fleet.workers import live_workers

    now_ms = at.clock.now_ms()
    return await at.store.read(lambda conn: live_workers(conn, now_ms)), now_ms
