"""The script of the order and provisioning demos: one command survives a kill, and another is compensated."""

import asyncio
import json
from functools import partial
from pathlib import Path
from typing import Any, Final

from execution.core.states import TERMINAL
from server.simulation.demo.cases import CASES, DemoCase
from server.simulation.demo.context import DemoAgent, DemoRun, require_in_demo
from server.simulation.demo.narration import Narrator
from server.simulation.demo.processes import COMMAND_MAX_S, DemoProcess
from server.simulation.demo.runner import report_result, run_script
from server.simulation.sandbox.faults import WAIT_MAX_S, ArmedFault, FaultKind

LEASE_S: Final = 5
POLL_S: Final = 0.2
_ENDINGS: Final = ("SUCCESS", "COMPENSATED")


def run_intent_demo(name: str, keep: Path | None, *, as_json: bool) -> int:
    """Run the named demo and return 0 if the counts are correct."""
    teller = Narrator(silent=as_json)
    (counts, command_ids), seconds = run_script(partial(_run_steps, name), keep, teller)
    return report_counts(counts, command_ids, seconds, keep, teller, as_json=as_json)


def report_counts(
    counts: dict[str, tuple[int, int]],
    command_ids: list[str],
    seconds: float,
    keep: Path | None,
    teller: Narrator,
    *,
    as_json: bool,
) -> int:
    """Print what was counted beside what was expected, and return the exit code."""
    teller.print_chapter_heading("Results, with effects counted in the services' own data")
    teller.say(f"{'':28}{'counted':>8}{'expected':>10}")
    for what, (found, wanted) in counts.items():
        teller.say(f"{what.replace('_', ' '):28}{found:>8}{wanted:>10}")
    wrong = [f"{what}: {found} instead of {wanted}" for what, (found, wanted) in counts.items() if found != wanted]
    counted = {what: found for what, (found, _) in counts.items()}
    document = {"remit": counted, "command_ids": command_ids, "seconds": seconds}
    return report_result(document, wrong, keep, teller, as_json=as_json)


async def _run_steps(name: str, play: DemoRun) -> tuple[dict[str, tuple[int, int]], list[str]]:
    play.teller.print_chapter_heading("Create a Remit home and start local fake services")
    play.teller.print_command("remit init")
    key = (await play.remit("init", "--operator", "manager"))["operator_key"]
    async with CASES[name](play.home) as case:
        _enable_intent(play, case)
        worker = await play.run("worker")
        play.teller.print_chapter_heading("An agent makes two proposals over MCP, using only a short-lived token")
        agent = await _start_agent(play, case)
        first, second = commands = await _submit_proposals(play, agent, case)
        for command_id in commands:
            await _wait_for_state(agent, worker, command_id, "AWAITING_APPROVAL")

        play.teller.print_chapter_heading(
            "An operator approves the first, and the worker is killed during its decisive write"
        )
        await _approve_and_kill(play, case, worker, first, key)
        play.teller.print_chapter_heading("The agent retries both proposals, and the operator approves the second")
        repeated = await _submit_proposals(play, agent, case)
        await _approve_command(play, second, key)
        successor = await _restart_worker_and_recover(play, agent, case, commands)
        for child in (successor, agent.host):
            await child.end()  # stop all writers before counting
        distinct = len({*commands, *repeated})
        return {"commands": (distinct, 2), "kills": (int(worker.was_killed), 1), **case.count()}, commands


def _enable_intent(play: DemoRun, case: DemoCase) -> None:
    lines = [f"[intent.{case.intent}]", *(f"{name} = {json.dumps(value)}" for name, value in case.settings.items())]
    lines += ["[engine]", f"lease_s = {LEASE_S}  # shortened for the demo", "renew_s = 1"]
    with (play.home / "remit.toml").open("a", encoding="utf-8") as configuration:
        configuration.write("\n".join(["", *lines, ""]))
    play.say("added to remit.toml:")
    for line in lines:
        play.say(f"  {line}", "dim")


async def _start_agent(play: DemoRun, case: DemoCase) -> DemoAgent:
    token = play.home / "tokens" / "clerk"
    words = ("token", "issue", "--agent", "clerk", "--intent", case.intent, "--uses", "2", "--open", "2")
    play.teller.print_command(f"remit {' '.join(words)} --out tokens/clerk")
    agent = await DemoAgent.started(play, token)
    await play.remit(*words, "--out", str(token))
    return agent


async def _submit_proposals(play: DemoRun, agent: DemoAgent, case: DemoCase) -> list[str]:
    command_ids, tool = [], f"propose_{case.intent}"
    for label, arguments in case.proposals.items():
        status = await agent.call(tool, {**arguments, "wait_seconds": 0})
        play.say(f"{tool} {label} -> {status['command_id']}{', deduplicated' if status['deduplicated'] else ''}")
        command_ids.append(status["command_id"])
    return command_ids


async def _approve_command(play: DemoRun, command_id: str, key: str) -> None:
    content_hash = (await play.remit("approve", command_id, "--show"))["content_hash"]
    play.teller.print_command(f"remit approve {command_id} --hash {content_hash[:12]}...")
    await play.remit("approve", command_id, "--hash", content_hash, "--operator-key", key)


async def _approve_and_kill(play: DemoRun, case: DemoCase, worker: DemoProcess, command_id: str, key: str) -> None:
    server, request = case.kill_at
    server.faults.arm(ArmedFault(match=request, kind=FaultKind.HANG_AFTER))
    await _approve_command(play, command_id, key)
    if not await server.faults.wait_until_fired(FaultKind.HANG_AFTER, WAIT_MAX_S):
        raise worker.failure(f"did not send {request}")
    await worker.kill()
    play.say(f"{request} was applied. SIGKILL to process {worker.process.pid} before the response arrives.", "red")


async def _restart_worker_and_recover(
    play: DemoRun, agent: DemoAgent, case: DemoCase, commands: list[str]
) -> DemoProcess:
    server, request = case.lose
    server.faults.arm(ArmedFault(match=request, kind=FaultKind.DROP_AFTER))
    worker = await play.run("worker")
    titles = (
        "A new worker looks the write up instead of sending it again",
        "The second command is refused and rolled back, and the response to a cancellation is lost",
    )
    for command_id, title, ending in zip(commands, titles, _ENDINGS, strict=True):
        play.teller.print_chapter_heading(title)
        status = await _wait_for_state(agent, worker, command_id, ending)
        play.teller.print_command(f"remit journal {command_id}")
        events = (await play.remit("journal", command_id))["events"]
        for event in events:
            play.teller.write_event(event)
        play.say(f'"{status["say_to_user"]}"', "green")
    require_in_demo(
        await server.faults.wait_until_fired(FaultKind.DROP_AFTER, POLL_S), f"The worker never sent {request}."
    )
    return worker


async def _wait_for_state(agent: DemoAgent, worker: DemoProcess, command_id: str, state: str) -> Any:
    """Return the command's status once it has that state. Raises CommandFailed if it stops in another."""
    try:
        async with asyncio.timeout(COMMAND_MAX_S):
            while (status := await agent.status(command_id))["state"] != state:
                worker.check()
                stopped = status["state"] in (*TERMINAL, "NEEDS_REVIEW")
                require_in_demo(not stopped, f"Expected {state}, but {command_id} is {status['state']}.")
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        raise worker.failure(f"did not bring {command_id} to {state} within {COMMAND_MAX_S:.0f} s") from None
    return status
