"""Publishes the console inside a Tailscale network, which gives it a host name and a certificate without a domain."""

import json
import shutil
import subprocess
from dataclasses import dataclass
from typing import Any, Final

from server.exits import CommandFailed

_MAC_APP: Final = "/Applications/Tailscale.app/Contents/MacOS/Tailscale"
_STATUS_S: Final = 10
_SERVE_S: Final = 600
"""The first use waits until HTTPS has been turned on in the browser."""


@dataclass(frozen=True)
class Tailscale:
    """A connected Tailscale client, and this machine's name in its network."""

    program: str
    host: str

    @classmethod
    def find(cls) -> Tailscale | None:
        """Return None unless Tailscale is installed and connected."""
        if not (program := shutil.which("tailscale") or shutil.which(_MAC_APP)):
            return None
        match _read_json(program, "status"):
            case {"BackendState": "Running", "Self": {"DNSName": str(name)}} if name:
                return cls(program, name.rstrip(".").lower())
        return None

    def serve_words(self, port: int) -> list[str]:
        """The console keeps its port number, so that whatever is served at 443 stays."""
        return ["serve", "--bg", f"--https={port}", f"http://127.0.0.1:{port}"]

    def serve(self, port: int) -> str:
        """Publish the local port, and return its URL. Tailscale prints to the terminal. Raises CommandFailed."""
        words = self.serve_words(port)
        try:
            subprocess.run([self.program, *words], check=True, timeout=_SERVE_S)  # noqa: S603 (as above)
        except OSError, subprocess.SubprocessError:
            fix = f"Run `sudo tailscale {' '.join(words)}`, then this command with --url https://{self.host}:{port}."
            raise CommandFailed("tailscale_failed", "Tailscale did not publish the console.", fix) from None
        if not self.is_serving(port):  # Tailscale exits with 0 when it only explains how to turn on HTTPS
            fix = "Turn on HTTPS certificates on the DNS page of Tailscale's admin console, and run this again."
            raise CommandFailed("tailscale_failed", "Tailscale did not publish the console.", fix)
        return self.url(port)

    def url(self, port: int) -> str:
        """Return the address at which `serve` publishes the port."""
        return f"https://{self.host}:{port}"

    def is_serving(self, port: int) -> bool:
        """Whether Tailscale forwards `url(port)` to that local port."""
        status: Any = _read_json(self.program, "serve", "status")
        try:
            target = status["Web"][f"{self.host}:{port}"]["Handlers"]["/"]["Proxy"]
        except KeyError, TypeError:
            return False
        return str(target).rstrip("/").rpartition(":")[2] == str(port)


def _read_json(program: str, *words: str) -> object:
    """Return None if the command fails."""
    try:
        printed = subprocess.check_output(  # noqa: S603 (a fixed program, and no shell)
            [program, *words, "--json"], stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL, timeout=_STATUS_S
        )
        return json.loads(printed)
    except OSError, ValueError, subprocess.SubprocessError:
        return None
