"""The demo script: one article, four calls and a lost response, with and without Remit."""

import asyncio
import hashlib
import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from execution.core.events import canonical
from execution.core.states import TERMINAL, State
from execution.core.transitions import Trigger
from server.configuration.settings import EngineSection
from server.exits import ExitCode
from server.simulation.demo import sandbox as sandboxes
from server.simulation.demo.context import DemoAgent, DemoRun, demo_article, require_in_demo
from server.simulation.demo.narration import Narrator, replay_states
from server.simulation.demo.processes import PYTHON, DemoProcess
from server.simulation.demo.runner import report_result, run_script
from server.simulation.demo.sandbox import RunningSandbox
from server.simulation.demo.scoreboard import EXPECTED, DemoCounts, count_effects, format_scoreboard, unexpected_counts

TIME_SCALE: Final = 0.25
CALLS: Final = EXPECTED.calls
ROUNDS_MAX: Final = 20
ENDING_MAX_S: Final = 120.0
FOLLOW_S: Final = 0.5
PIVOT: Final = "PUBLISH_WORDPRESS_POST"
SETTING: Final = f"""
[engine]
# Sandbox only: multiplies leases, waits and the sandbox's time limits.
time_scale = {TIME_SCALE}
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class DemoOutcome:
    """The results with and without Remit."""

    remit: DemoCounts
    naive: DemoCounts
    command_ids: list[str]
    seconds: float


def run_publishing_demo(keep: Path | None, *, as_json: bool) -> int:
    """Run the demo and return 0 if the counts are correct."""
    teller = Narrator(silent=as_json)
    (remit, command_ids, naive), seconds = run_script(_run_both_ways, keep, teller)
    outcome = DemoOutcome(remit=remit, naive=naive, command_ids=command_ids, seconds=seconds)
    return print_scoreboard(outcome, keep, teller, as_json=as_json)


def print_scoreboard(
    outcome: DemoOutcome, keep: Path | None, teller: Narrator, *, as_json: bool, expected: DemoCounts = EXPECTED
) -> int:
    """Print the scoreboard and return the exit code."""
    wrong = unexpected_counts(outcome.remit, outcome.naive, expected)
    wrong += [] if len(outcome.command_ids) == 1 else [f"commands: {len(outcome.command_ids)} instead of 1"]
    teller.print_chapter_heading("Results, counted in the sandbox")
    for line in format_scoreboard(outcome.remit, outcome.naive):
        teller.say(line)
    return report_result({"time_scale": TIME_SCALE, **asdict(outcome)}, wrong, keep, teller, as_json=as_json)


async def _run_both_ways(play: DemoRun) -> tuple[DemoCounts, list[str], DemoCounts]:
    remit, command_ids = await _run_with_remit(play)
    return remit, command_ids, await _run_without_remit(play)


async def _run_with_remit(play: DemoRun) -> tuple[DemoCounts, list[str]]:
    key = await _make_home(play)
    sandbox = await sandboxes.start_home_sandbox(play.stage, play.home)
    worker = await play.run("worker")
    play.say(f"the sandbox is process {sandbox.child.process.pid}, the worker is process {worker.process.pid}")
    agent = await _start_agent(play)
    command_id = await _propose_article(play, agent, worker)
    await _approve_article(play, sandbox, command_id, key)
    await _kill_worker(play, sandbox, worker)
    seen = await _repeat_proposal(play, agent, command_id)
    successor = await _restart_worker_and_recover(play, command_id, seen)
    for child in (successor, agent.host):
        await child.end()  # stop all writers before counting
    counts = count_effects(len(agent.proposed), (worker, successor), await sandbox.effects())
    await sandbox.child.end()
    return counts, sorted({answer["command_id"] for answer in agent.proposed})


async def _make_home(play: DemoRun) -> str:
    play.teller.print_chapter_heading(
        "Create a Remit home and start the sandbox (local fake WordPress, GitHub and mail servers)"
    )
    play.teller.print_command("remit init; remit sandbox; remit worker")
    made = await play.remit("init", "--operator", "editor")
    with (play.home / "remit.toml").open("a", encoding="utf-8") as configuration:
        configuration.write(SETTING)
    play.say(f"to speed up the demo, remit.toml sets time_scale = {TIME_SCALE}:")
    play.say(f"leases and the sandbox's time limits are {TIME_SCALE:.0%} of their normal length")
    return str(made["operator_key"])


async def _start_agent(play: DemoRun) -> DemoAgent:
    play.teller.print_chapter_heading("An agent proposes an article over MCP, using only a short-lived token")
    token = play.home / "tokens" / "writer"
    narrow = ("--site", "blog", "--article", "article-0028", "--ttl", "5m", "--uses", "1")
    play.teller.print_command(
        f"remit token issue --agent writer --intent publish {' '.join(narrow)} --out tokens/{token.name}"
    )
    agent = await DemoAgent.started(play, token)
    await play.remit("token", "issue", "--agent", "writer", "--intent", "publish", *narrow, "--out", str(token))
    play.say(f"the token file has mode {token.stat().st_mode & 0o777:04o}; the gateway rereads it on every call")
    return agent


async def _propose_article(play: DemoRun, agent: DemoAgent, worker: DemoProcess) -> str:
    accepted = await agent.propose()
    command_id = str(accepted["command_id"])
    play.say(f"call 1: propose_publish -> {command_id}, {accepted['state']}")
    for _ in range(ROUNDS_MAX):
        worker.check()
        status = await agent.status(command_id)
        if status["next_action"] != "wait":
            break
    play.say(f'the draft is created and validated: {status["state"]}. "{status["say_to_user"]}"')
    require_in_demo(
        status["state"] == "AWAITING_APPROVAL", f"Expected AWAITING_APPROVAL, but the command is {status['state']}."
    )
    return command_id


async def _approve_article(play: DemoRun, sandbox: RunningSandbox, command_id: str, key: str) -> None:
    play.teller.print_chapter_heading("An operator approves the exact content by signing its hash")
    shown = await play.remit("approve", command_id, "--show")
    subject, wanted = shown["subject"], shown["content_hash"]
    require_in_demo(_content_hash(subject) == wanted, "The approval hash does not match the displayed content.")
    other = _content_hash({**subject, "title": subject["title"][:-1] + "E"})
    words = ("--operator-key", key, "--home", str(play.home))
    code, answer = await play.stage.command("approve", command_id, "--hash", other, *words)
    play.teller.print_command(f"remit approve {command_id} --hash {other[:12]}...   (one byte of the title differs)")
    require_in_demo(code != ExitCode.OK, "An approval with the wrong hash was accepted.")
    play.say(f"refused, exit status {code}: {answer['error']['code']}", "yellow")
    await sandbox.lose_answer_to("POST /wp-json/wp/v2/posts/")
    play.teller.print_command(f"remit approve {command_id} --hash {wanted[:12]}...")
    approved = await play.remit("approve", command_id, "--hash", wanted, "--operator-key", key)
    play.say(f"approved by {approved['by']}", "green")


def _content_hash(subject: dict[str, Any]) -> str:
    """Compute the content hash shown to an approver."""
    return hashlib.sha256(canonical(subject).encode()).hexdigest()


async def _kill_worker(play: DemoRun, sandbox: RunningSandbox, worker: DemoProcess) -> None:
    play.teller.print_chapter_heading(
        "The worker is killed after WordPress publishes the post, before the response arrives"
    )
    await sandbox.answer_is_lost()
    await worker.kill()
    public = [post["slug"] for post in (await sandbox.effects())["posts"] if post["status"] == "publish"]
    play.say(f"SIGKILL to process {worker.process.pid}. Live on the site: {', '.join(public) or 'nothing'}", "red")


async def _repeat_proposal(play: DemoRun, agent: DemoAgent, command_id: str) -> int:
    """Repeat the proposal while no worker is running. Return the number of journal events."""
    for number in range(2, CALLS + 1):
        answer = await agent.propose()
        same = "the same command" if answer["command_id"] == command_id else answer["command_id"]
        play.say(f"call {number}: propose_publish -> {same}, deduplicated: {_yes_or_no(answer['deduplicated'])}")
    play.teller.print_command(f"remit status {command_id}")
    status = await play.remit("status", command_id)
    play.say(f'published? {status["answers"]["executed"]}. "{status["say_to_user"]}"', "yellow")
    require_in_demo(status["answers"]["executed"] == "unknown", "The status should have reported an unknown outcome.")
    events = (await play.remit("journal", command_id))["events"]
    last = next(event["type"] for event in reversed(events) if event["step"] == PIVOT)
    play.say(f"the last journal event for {PIVOT} is {last}, recorded before the request was sent")
    require_in_demo(last == Trigger.FENCED, "The worker recorded the response before it was killed.")
    return len(events)


async def _restart_worker_and_recover(play: DemoRun, command_id: str, seen: int) -> DemoProcess:
    play.teller.print_chapter_heading("A new worker checks WordPress before sending anything")
    worker = await play.run("worker")
    play.teller.print_command(f"remit worker; remit journal {command_id}")
    lease_s = EngineSection().lease_s * TIME_SCALE
    play.say(f"process {worker.process.pid} waits for the killed worker's lease ({lease_s:g} s) to expire")
    try:
        async with asyncio.timeout(ENDING_MAX_S):
            await _print_events_until_done(play, command_id, seen, worker)
    except TimeoutError:
        raise worker.failure(f"did not finish within {ENDING_MAX_S:.0f} s") from None
    status = await play.remit("status", command_id)
    play.say(f'"{status["say_to_user"]}" {status.get("url", "")}', "green")
    verified = await play.remit("verify")
    play.say(f"remit verify: {verified['events']} events, hash chains intact: {_yes_or_no(verified['ok'])}")
    return worker


async def _print_events_until_done(play: DemoRun, command_id: str, seen: int, worker: DemoProcess) -> None:
    """Print new journal events until the command ends."""
    while True:
        worker.check()
        events = (await play.remit("journal", command_id))["events"]
        told = [*zip(events, replay_states(events), strict=True)]
        for event, state in told[seen:]:
            play.teller.event(event, state)
        latest = {event["command_id"]: state for event, state in told}
        if latest[command_id] in TERMINAL or State.NEEDS_REVIEW in latest.values():
            return
        seen = len(events)
        await asyncio.sleep(FOLLOW_S)


async def _run_without_remit(play: DemoRun) -> DemoCounts:
    play.teller.print_chapter_heading("For comparison, a naive tool loses the same response and is called again")
    sandbox = await sandboxes.start_separate_sandbox(play.stage)
    await sandbox.lose_answer_to("POST /wp-json/wp/v2/posts")
    tools = []
    for number in range(1, CALLS + 1):
        tool = await play.stage.start("naive tool", *PYTHON, "server.simulation.demo.naive", str(sandbox.port_file))
        tools.append(tool)
        code, _ = await tool.run_to_exit(json.dumps(demo_article()))
        play.say(f"call {number}: {'posted and mailed' if code == 0 else tool.log_tail()}")
    counts = count_effects(len(tools), tools, await sandbox.effects())
    await sandbox.child.end()
    return counts


def _yes_or_no(value: object) -> str:
    return "yes" if value else "no"
