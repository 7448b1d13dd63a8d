"""Drives headless Chromium directly over the W3C WebDriver protocol."""

import base64
import contextlib
import json
import os
import shutil
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from tests.support.ports import free_port

SHELL: Final = "chromium-headless-shell"
"""Chromium's engine without the browser's own windows, which cost more CPU than the pages."""
PROGRAMS: Final = (SHELL, "chromedriver")
ANSWER_MAX_S: Final = 120
FOUND_MAX_MS: Final = 90_000
NAVIGATIONS_MAX: Final = 5
"""A navigation interrupts the search for an element."""
ELEMENT: Final = "element-6066-11e4-a52e-4f735466cecf"
"""How the protocol names a reference to an element."""


class BrowserError(RuntimeError):
    """The browser could not do that."""


def missing_browser() -> tuple[str, ...]:
    """What `make services` would install."""
    return tuple(name for name in PROGRAMS if shutil.which(name) is None)


@dataclass(frozen=True, slots=True)
class Browser:
    """One window. `session`: its address at the driver."""

    session: str

    def open(self, url: str) -> None:
        self._ask("POST", "/url", {"url": url})

    @property
    def url(self) -> str:
        return str(self._ask("GET", "/url"))

    def text(self, selector: str = "main") -> str:
        """What a person reads there, once it is there."""
        return str(self._on_element("GET", selector, "text"))

    def write(self, selector: str, text: str) -> None:
        """Keys that are pressed; at a field for files the path of one."""
        self._ask("POST", f"/element/{self._found(selector)}/value", {"text": text})

    def click(self, selector: str) -> None:
        """Wait until the element's page accepts decisions, and click."""
        self._found(selector)
        self._found("html:not([data-just-opened])")
        self._on_element("POST", selector, "click", {})

    def run(self, script: str) -> Any:
        """What a script of the page's own gives back."""
        return self._ask("POST", "/execute/sync", {"script": script, "args": []})

    def wait_for(self, script: str) -> Any:
        """The same for one that hands its answer over later."""
        return self._ask("POST", "/execute/async", {"script": script, "args": []})

    def find(self, selector: str) -> None:
        """Wait until the element exists."""
        self._found(selector)

    def press_keys(self, text: str) -> None:
        """Type wherever the focus is, over the selection."""
        keys = [{"type": kind, "value": key} for key in text for kind in ("keyDown", "keyUp")]
        self._ask("POST", "/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": keys}]})

    def double_click(self, selector: str) -> None:
        move = {"type": "pointerMove", "origin": {ELEMENT: self._found(selector)}, "x": 0, "y": 0}
        self._found("html:not([data-just-opened])")
        clicks = [{"type": kind, "button": 0} for kind in ("pointerDown", "pointerUp") * 2]
        self._ask("POST", "/actions", {"actions": [{"type": "pointer", "id": "mouse", "actions": [move, *clicks]}]})

    def back(self) -> None:
        self._ask("POST", "/back", {})

    def run_in_new_pages(self, script: str) -> str:
        """Run a script before those of each later page. Return an ID for `stop_running`."""
        command = {"cmd": "Page.addScriptToEvaluateOnNewDocument", "params": {"source": script}}
        return str(self._ask("POST", "/goog/cdp/execute", command)["identifier"])

    def stop_running(self, script_id: str) -> None:
        command = {"cmd": "Page.removeScriptToEvaluateOnNewDocument", "params": {"identifier": script_id}}
        self._ask("POST", "/goog/cdp/execute", command)

    def tabs(self) -> list[str]:
        return list(self._ask("GET", "/window/handles"))

    def switch_to(self, tab: str) -> None:
        self._ask("POST", "/window", {"handle": tab})

    def close_tab(self) -> None:
        self._ask("DELETE", "/window")

    @contextlib.contextmanager
    def inside(self, frame: str) -> Iterator[None]:
        """Act on the page in the frame with this selector."""
        self._ask("POST", "/frame", {"id": {ELEMENT: self._found(frame)}})
        try:
            yield
        finally:
            self._ask("POST", "/frame", {"id": None})

    def cookie(self, name: str) -> str:
        return str(self._ask("GET", f"/cookie/{name}")["value"])

    def resize(self, width: int, height: int) -> None:
        """Set the viewport. A window cannot be as narrow as a phone."""
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}
        self._ask("POST", "/goog/cdp/execute", {"cmd": "Emulation.setDeviceMetricsOverride", "params": size})

    def prefer(self, scheme: str) -> None:
        """Choose the light or dark colour scheme. Transitions are turned off, so that colours are final at once."""
        features = {"prefers-color-scheme": scheme, "prefers-reduced-motion": "reduce"}
        params = {"features": [{"name": name, "value": value} for name, value in features.items()]}
        self._ask("POST", "/goog/cdp/execute", {"cmd": "Emulation.setEmulatedMedia", "params": params})

    def picture(self, file: Path, width: int = 1280, height: int = 900) -> None:
        """What is seen in a window of that size."""
        self.resize(width, height)
        file.write_bytes(base64.b64decode(self._ask("GET", "/screenshot")))

    @contextlib.contextmanager
    def authenticator(self) -> Iterator[Callable[[], int]]:
        """Attach a virtual passkey device that verifies its user. Yield a function that counts its signatures."""
        abilities = dict.fromkeys(("hasResidentKey", "hasUserVerification", "isUserVerified"), True)
        added = self._ask(
            "POST", "/webauthn/authenticator", {"protocol": "ctap2", "transport": "internal", **abilities}
        )
        path = f"/webauthn/authenticator/{added}"
        try:
            yield lambda: sum(each["signCount"] for each in self._ask("GET", f"{path}/credentials"))
        finally:
            self._ask("DELETE", path)

    def _on_element(self, method: str, selector: str, action: str, body: Any = None) -> Any:
        """A live update can replace the element after it was found."""
        try:
            return self._ask(method, f"/element/{self._found(selector)}/{action}", body)
        except BrowserError as error:
            if "stale element" not in str(error):
                raise
        return self._ask(method, f"/element/{self._found(selector)}/{action}", body)

    def _found(self, selector: str) -> str:
        query = {"using": "css selector", "value": selector}
        for _ in range(NAVIGATIONS_MAX):
            try:
                return str(self._ask("POST", "/element", query)[ELEMENT])
            except BrowserError as error:
                if "Unable to locate element" in str(error):
                    page = self.run("return document.body.innerText")
                    raise BrowserError(f"Unable to locate element {selector} at {self.url}:\n{page}") from None
        return str(self._ask("POST", "/element", query)[ELEMENT])

    def _ask(self, method: str, path: str, body: Any = None) -> Any:
        return _asked(method, self.session + path, body)


@contextlib.contextmanager
def browser(profile: Path, *options: str) -> Iterator[Browser]:
    """A browser that has never been anywhere."""
    # With port 0, the driver takes a port that is free on IPv6, and exits if it is in use on IPv4.
    port = free_port()
    driver = subprocess.Popen(
        ["chromedriver", f"--port={port}"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    )
    try:
        assert driver.stdout is not None
        _wait_until_listening(driver.stdout)
        arguments = [
            "--disable-gpu",
            *(["--no-sandbox"] if os.geteuid() == 0 else []),  # as root it does not start with one
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-dev-shm-usage",
            f"--user-data-dir={profile}",
            *options,
        ]
        wanted = {
            "browserName": "chrome-headless-shell",
            "goog:chromeOptions": {"binary": shutil.which(SHELL), "args": arguments},
            "timeouts": {"implicit": FOUND_MAX_MS},
        }
        base = f"http://127.0.0.1:{port}/session"
        opened = _asked("POST", base, {"capabilities": {"alwaysMatch": wanted}})
        try:
            yield Browser(f"{base}/{opened['sessionId']}")
        finally:
            _asked("DELETE", f"{base}/{opened['sessionId']}")
    finally:
        driver.terminate()
        driver.wait(timeout=ANSWER_MAX_S)
        if driver.stdout is not None:
            driver.stdout.close()


def _wait_until_listening(output: Iterable[str]) -> None:
    printed = ""
    for line in output:
        if "started successfully" in line:
            return
        printed += line
    raise BrowserError(f"chromedriver did not start:\n{printed}")


def _asked(method: str, url: str, body: Any = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data=data, method=method, headers={"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=ANSWER_MAX_S) as answer:
            return json.loads(answer.read())["value"]
    except urllib.error.HTTPError as error:
        raise BrowserError(error.read().decode()[:1000]) from None
