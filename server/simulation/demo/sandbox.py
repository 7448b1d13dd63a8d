"""Controls the sandbox from the demo: withholds a response and counts effects."""

import asyncio
import json
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, Final

from server.simulation.demo.processes import POLL_S, PYTHON, DemoProcess, DemoProcesses

ANSWER_MAX_S: Final = 10.0
STRIKE_MAX_S: Final = 60.0


@dataclass(frozen=True, slots=True)
class RunningSandbox:
    """A running sandbox, located through its port file."""

    child: DemoProcess
    port_file: Path

    async def lose_answer_to(self, request: str) -> None:
        """Make the sandbox process the next matching request without responding."""
        await self._request_in_thread("PUT", "/__faults", {"match": request, "kind": "hang_after", "times": 1})

    async def answer_is_lost(self) -> None:
        """Wait until that request was processed. Raises CommandFailed when it does not come."""
        try:
            async with asyncio.timeout(STRIKE_MAX_S):
                while True:
                    if (await self._request_in_thread("GET", "/__faults"))["log"]:
                        return
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            raise self.child.failure(f"did not receive the expected request within {STRIKE_MAX_S:.0f} s") from None

    async def effects(self) -> Any:
        """Return the posts, accepted writes and emails recorded by the sandbox."""
        return await self._request_in_thread("GET", "/__effects")

    async def _request_in_thread(self, method: str, path: str, body: Any = None) -> Any:
        try:
            return await asyncio.to_thread(self._blocking_http_request, method, path, body)
        except OSError, HTTPException, ValueError:
            raise self.child.failure("cannot be reached") from None

    def _blocking_http_request(self, method: str, path: str, body: Any) -> Any:
        port = json.loads(self.port_file.read_bytes())["http_port"]
        connection = HTTPConnection("127.0.0.1", port, timeout=ANSWER_MAX_S)
        try:
            connection.request(method, path, None if body is None else json.dumps(body))
            return json.loads(connection.getresponse().read())
        finally:
            connection.close()


async def start_home_sandbox(stage: DemoProcesses, home: Path) -> RunningSandbox:
    """Start the home's sandbox with `remit sandbox`."""
    ports = home / "sandbox" / "state.ports.json"
    return await _start_sandbox(stage, ports, "server", "sandbox", "--home", str(home))


async def start_separate_sandbox(stage: DemoProcesses) -> RunningSandbox:
    """Start a separate sandbox for the naive tool."""
    state, ports = stage.folder / "other.db", stage.folder / "other.ports.json"
    return await _start_sandbox(
        stage, ports, "server.simulation.sandbox", "--state", str(state), "--port-file", str(ports)
    )


async def _start_sandbox(stage: DemoProcesses, ports: Path, *words: str) -> RunningSandbox:
    child = await stage.start("sandbox", *PYTHON, *words)
    await child.until(ports.exists)
    return RunningSandbox(child, ports)
