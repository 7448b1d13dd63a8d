"""Helpers for running `remit` commands and agent calls in the demo."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from server.exits import CommandFailed
from server.simulation.demo.narration import Narrator
from server.simulation.demo.processes import PYTHON, DemoProcess, DemoProcesses

TITLE: Final = "Publish once"


@dataclass(frozen=True, slots=True)
class DemoRun:
    """One run of the demo."""

    stage: DemoProcesses
    home: Path
    teller: Narrator

    async def remit(self, *words: str) -> Any:
        """Run a `remit` command on this home and return its JSON output. Raises CommandFailed on error."""
        return await self.stage.remit(*words, "--home", str(self.home))

    async def run(self, *words: str) -> DemoProcess:
        """Start a long-running `remit` process."""
        return await self.stage.start(words[0], *PYTHON, "server", *words, "--home", str(self.home))

    def say(self, text: str, style: str = "") -> None:
        self.teller.say(text, style)


@dataclass(frozen=True, slots=True)
class DemoAgent:
    """The MCP client process. `proposed` collects the responses to its proposals."""

    host: DemoProcess
    proposed: list[dict[str, Any]]

    @classmethod
    async def started(cls, play: DemoRun, token: Path) -> DemoAgent:
        """Start the client, which starts a gateway without a worker."""
        server = ("server", "serve", "--no-worker", "--home", str(play.home), "--token-file", str(token))
        return cls(await play.stage.start("agent", *PYTHON, "server.simulation.demo.agent", *PYTHON, *server), [])

    async def propose(self) -> Any:
        """Submit the demo article, with identical arguments every time."""
        answer = await self.call("propose_publish", {**demo_article(), "wait_seconds": 0})
        self.proposed.append(answer)
        return answer

    async def status(self, command_id: str) -> Any:
        """Query the command's status, waiting briefly for a change."""
        return await self.call("query_command_status", {"command_id": command_id, "wait_seconds": 5})

    async def call(self, tool: str, arguments: dict[str, Any]) -> Any:
        """Call a tool and return its result. Raises CommandFailed if it is refused."""
        answer = json.loads(await self.host.ask(json.dumps({"tool": tool, "arguments": arguments})))
        if answer["refused"]:
            raise CommandFailed(answer["answer"]["code"], f"{tool} was refused.", answer["answer"]["fix"])
        return answer["answer"]


def demo_article() -> dict[str, Any]:
    """Return the proposal: Markdown with code, a table, emoji and CJK text."""
    content = Path(__file__).with_name("article.md").read_text(encoding="utf-8")
    named = {"article_id": "article-0028", "version": 1, "site": "blog", "title": TITLE}
    return {**named, "content": content, "notify": ["team"]}


def require_in_demo(holds: bool, otherwise: str) -> None:
    """Stop the demo if an expectation fails."""
    if not holds:
        raise CommandFailed(
            "demo_differs",
            otherwise,
            "Repeat the demo with `--keep demo-home`, then run `remit ls --home demo-home`.",
        )
