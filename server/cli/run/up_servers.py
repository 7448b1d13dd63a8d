"""Lets `remit up` pick up wrapped servers that were added or edited after its first run."""

import asyncio
import hashlib
from contextlib import suppress
from pathlib import Path
from typing import Final

from _remit import platform
from server.exits import CommandFailed
from server.runtime.installation import Installation
from server.setup.installing.service_state import has_service

RESTART_S: Final = 180
POLL_S: Final = 0.25


def is_up_running(home: Path) -> bool:
    """Whether a `remit up` holds the home's lock."""
    with suppress(FileNotFoundError), (home / "up.lock").open() as lock:
        try:
            platform.lock_file(lock.fileno(), wait=False)
        except BlockingIOError:
            return True
    return False


class RestartRequests:
    """Two files in the home, through which a second `remit up` asks the running one to load the servers again."""

    def __init__(self, at: Installation) -> None:
        self._loaded, self._request = at.config.home / "up.servers", at.config.home / "up.restart"
        sections = [at.config.settings.intent[name] for name in at.catalog.servers]
        parts = (
            each.model_dump_json().encode() + (at.config.path(each.file).read_bytes() if each.file else b"")
            for each in sections
        )
        links = [
            each.encode() for each in (at.config.settings.console.public_url, *at.config.settings.alerts.notify) if each
        ]
        if (team := at.config.settings.team).is_shared:
            links.append(f"{team.host} {team.port}".encode())
        self._current = " ".join(hashlib.sha256(part).hexdigest() for part in (*parts, *links))

    @property
    def is_needed(self) -> bool:
        """Whether the running processes have loaded other servers, tools, alert lists or links than this one."""
        return (self._loaded.read_text("ascii", "replace") if self._loaded.exists() else "") != self._current

    def record_loaded_state(self) -> None:
        """Record what the running processes have loaded."""
        if self.is_needed:
            self._loaded.write_text(self._current, "ascii")

    def take_request(self) -> bool:
        """Return True once for each request."""
        requested = self._request.exists()
        if requested:
            self._request.unlink(missing_ok=True)
        return requested

    async def force(self) -> None:
        """Restart for a change of settings that `is_needed` does not compare. Raises CommandFailed."""
        self._loaded.write_text("outdated", "ascii")
        await self.request()

    async def request(self) -> None:
        """Ask for a restart and wait for it. Raises CommandFailed."""
        self._request.touch(mode=0o600)
        for _ in range(int(RESTART_S / POLL_S)):
            if not self.is_needed:
                return
            await asyncio.sleep(POLL_S)
        fix = "Check its terminal. Stop it there with Ctrl-C, and run `remit up` again."
        if has_service(self._request.parent):
            fix = "Run `remit service restart`, which shows the cause."
        raise CommandFailed("restart_failed", "The running `remit up` did not load the changed tools.", fix)
