"""Shows desktop notifications with the system's own program: notify-send, osascript or, under WSL, PowerShell.

The text can come from an agent. It is passed as data, never as part of a script, and cannot apply markup.
"""

import asyncio
import base64
import html
import shutil
import subprocess
import sys
import webbrowser
from collections.abc import Callable
from contextlib import suppress
from typing import Final

CLICK_S: Final = 600.0
"""How long a click on the notification is awaited."""
_APPLESCRIPT: Final = ("on run argv", "display notification (item 2 of argv) with title (item 1 of argv)", "end run")
_POWERSHELL: Final = "/mnt/c/Windows/System32/WindowsPowerShell/v1.0/powershell.exe"
_TOAST: Final = r"""
$xml = [Windows.Data.Xml.Dom.XmlDocument, Windows.Data.Xml.Dom.XmlDocument, ContentType = WindowsRuntime]::new()
$xml.LoadXml([Text.Encoding]::UTF8.GetString([Convert]::FromBase64String('DOCUMENT')))
$manager = [Windows.UI.Notifications.ToastNotificationManager, Windows.UI.Notifications, ContentType = WindowsRuntime]
$toast = [Windows.UI.Notifications.ToastNotification, Windows.UI.Notifications, ContentType = WindowsRuntime]::new($xml)
$manager::CreateToastNotifier('{1AC14E77-02E7-4E5D-B744-2EB1AE5198B7}\WindowsPowerShell\v1.0\powershell.exe').Show($toast)
"""
"""Windows shows a toast only for a registered application, so it is sent in PowerShell's name."""


class DesktopNotifier:
    """`program` is the path of one of the three programs."""

    def __init__(self, program: str) -> None:
        self._program = program

    @classmethod
    def find(cls, variable: Callable[[str], str]) -> DesktopNotifier | None:
        """Return None if there is no desktop. `variable` reads the environment."""
        program = None
        if sys.platform == "darwin":
            program = shutil.which("osascript")
        elif variable("WSL_DISTRO_NAME"):
            program = shutil.which("powershell.exe") or shutil.which(_POWERSHELL)
        elif any(map(variable, ("DISPLAY", "WAYLAND_DISPLAY", "DBUS_SESSION_BUS_ADDRESS"))):
            program = shutil.which("notify-send")
        return cls(program) if program else None

    async def show(self, title: str, text: str, url: str | None) -> None:
        """Show it, and ignore any failure. A click opens `url`, except on macOS. `title` must not be an agent's."""
        if self._program.endswith("osascript"):
            await self._run(*(word for line in _APPLESCRIPT for word in ("-e", line)), title, text)
        elif self._program.endswith(".exe"):
            await self._run("-NoProfile", "-NonInteractive", "-EncodedCommand", _toast_script(title, text, url))
        else:
            await self._notify_send(title, text, url)

    async def _notify_send(self, title: str, text: str, url: str | None) -> None:
        """It expands backslash escapes, and desktops read some HTML. Before libnotify 0.8 it has no actions."""
        words = ("--app-name=Remit", "--", title, html.escape(text, quote=False).replace("\\", "\\\\"))
        clicked = await self._run("--action=default=Open", *words) if url else None
        if clicked is None:
            await self._run(*words)
        elif url and clicked.strip() == b"default":
            await asyncio.to_thread(webbrowser.open, url)

    async def _run(self, *words: str) -> bytes | None:
        """Return the program's output, or None if it failed."""
        quiet = subprocess.DEVNULL
        try:
            process = await asyncio.create_subprocess_exec(
                self._program, *words, stdin=quiet, stdout=subprocess.PIPE, stderr=quiet
            )
        except OSError, ValueError:
            return None
        try:
            printed, _ = await asyncio.wait_for(process.communicate(), CLICK_S)
        except TimeoutError:
            return b""
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    process.kill()
                await process.communicate()
        return None if process.returncode else printed


def _toast_script(title: str, text: str, url: str | None) -> str:
    click = f' activationType="protocol" launch="{html.escape(url)}"' if url else ""
    lines = "".join(f"<text>{html.escape(line)}</text>" for line in (title, text))
    document = f'<toast{click}><visual><binding template="ToastGeneric">{lines}</binding></visual></toast>'
    script = _TOAST.replace("DOCUMENT", base64.b64encode(document.encode(errors="replace")).decode())
    return base64.b64encode(script.encode("utf-16-le")).decode()
