"""The script of the database demo: a forgotten WHERE is stopped, and the corrected change survives a kill."""

import asyncio
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from server.simulation.demo.context import DemoAgent, DemoRun, require_in_demo
from server.simulation.demo.intent_story import LEASE_S, POLL_S, report_counts
from server.simulation.demo.narration import Narrator
from server.simulation.demo.processes import COMMAND_MAX_S, DemoProcess
from server.simulation.demo.runner import run_script
from server.simulation.sandbox import customers

_CUSTOMER: Final = 41
_CREDIT: Final = 25
_UPDATE: Final = f"UPDATE customer SET credit = credit + {_CREDIT}"  # noqa: S608 - only a constant is inserted
_QUERY: Final = f"SELECT id, name, credit FROM customer WHERE id = {_CUSTOMER}"  # noqa: S608 - as above


def run_database_demo(keep: Path | None, *, as_json: bool) -> int:
    """Run the demo and return 0 if the counts are correct."""
    teller = Narrator(silent=as_json)
    (counts, command_ids), seconds = run_script(_run_steps, keep, teller)
    return report_counts(counts, command_ids, seconds, keep, teller, as_json=as_json)


@dataclass(slots=True)
class _Story:
    play: DemoRun
    shop: Path
    key: str
    agent: DemoAgent
    worker: DemoProcess

    async def propose(self, sql: str, state: str) -> Any:
        self.play.say(f"propose_shop_sql: {sql}  (expects 1 row)")
        arguments = {"title": "Credit for Ann's late parcel", "statements": [{"sql": sql, "rows": 1}]}
        status = await self.agent.call("propose_shop_sql", {"arguments": arguments, "wait_seconds": 0})
        return await self.wait(status["command_id"], state)

    async def approve(self, command_id: str) -> None:
        """Show the rows that the approver signs, and approve them."""
        shown = await self.play.remit("approve", command_id, "--show")
        self.play.teller.print_command(f"remit approve {command_id}")
        for line in shown["diff"]:
            if not line.startswith(("---", "+++")):
                self.play.say(f"  | {line}", "bold")
        await self.play.remit("approve", command_id, "--hash", shown["content_hash"], "--operator-key", self.key)

    async def finish(self, command_id: str) -> int:
        """Wait for success, and return the total credit in the database."""
        status = await self.wait(command_id, "SUCCESS")
        self.play.say(status["say_to_user"], "green")
        credits = customers.credits(self.shop)
        self.play.say(f"shop.db: customer {_CUSTOMER} has credit {credits.get(_CUSTOMER, 0)}")
        return sum(credits.values())

    async def wait(self, command_id: str, state: str) -> Any:
        try:
            async with asyncio.timeout(COMMAND_MAX_S):
                while (status := await self.agent.status(command_id))["state"] != state:
                    self.worker.check()
                    stopped = status["done"] or status["state"] == "NEEDS_REVIEW"
                    require_in_demo(not stopped, f"Expected {state}, but {command_id} is {status['state']}.")
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            raise self.worker.failure(f"did not bring {command_id} to {state} within {COMMAND_MAX_S:.0f} s") from None
        return status


async def _run_steps(play: DemoRun) -> tuple[dict[str, tuple[int, int]], list[str]]:
    heading = play.teller.print_chapter_heading
    heading(f"Put a SQLite database of {customers.CUSTOMERS} customers behind Remit")
    story = await _set_up(play)

    heading("An agent looks a customer up, which needs no approval. Then it forgets a WHERE")
    found = await story.agent.call("query_shop_sql", {"arguments": {"sql": _QUERY}})
    play.say(f"query_shop_sql: {_QUERY}  -> {', '.join(found['untrusted']['rows'][0])}")
    refused = await story.propose(_UPDATE, "FAILED")
    for message in refused["untrusted"]["messages"]:
        play.say(f"refused before any approval: {message['text']}", "red")
    counts = {"rows_changed_without_where": (len(customers.credits(story.shop)), 0)}

    heading("The agent corrects it. You see the row and approve, and the worker is killed as it commits")
    corrected = (await story.propose(f"{_UPDATE} WHERE id = {_CUSTOMER}", "AWAITING_APPROVAL"))["command_id"]
    await _approve_and_kill(story, corrected)
    counts["kills"] = (int(story.worker.was_killed), 1)

    heading("A new worker finds the commit's marker, and does not add the credit again")
    story.worker = await play.run("worker")
    counts["credit_after_crash"] = (await story.finish(corrected), _CREDIT)

    heading("It was the wrong customer. The agent proposes to undo the change")
    undo = (await story.agent.call("propose_undo", {"command_id": corrected, "wait_seconds": 0}))["command_id"]
    await story.wait(undo, "AWAITING_APPROVAL")
    await story.approve(undo)
    counts["credit_after_undo"] = (await story.finish(undo), 0)
    for child in (story.worker, story.agent.host):
        await child.end()
    return counts, [refused["command_id"], corrected, undo]


async def _set_up(play: DemoRun) -> _Story:
    key = (await play.remit("init", "--operator", "owner"))["operator_key"]
    shop = play.home / "shop.db"
    customers.create_customers(shop)
    play.teller.print_command("remit wrap shop --database shop.db --yes")
    wrapped = await play.remit("wrap", "shop", "--database", str(shop), "--yes")
    play.say(f"left out: {', '.join(name.removeprefix('main.') for name in wrapped['leave_out'])}")
    # The first line extends [intent.shop], so that the commit waits for the demo's lock.
    lines = ["lock_timeout_s = 40", "[engine]", f"lease_s = {LEASE_S}  # shortened for the demo", "renew_s = 1"]
    with (play.home / "remit.toml").open("a", encoding="utf-8") as configuration:
        configuration.write("\n".join([*lines, ""]))
    token = play.home / "tokens" / "support"
    worker = await play.run("worker")
    agent = await DemoAgent.started(play, token)
    await play.remit("token", "issue", "--agent", "support", "--intent", "shop", "--uses", "20", "--out", str(token))
    return _Story(play, shop, key, agent, worker)


async def _approve_and_kill(story: _Story, command_id: str) -> None:
    """Let the commit through only once the journal is locked, so that the worker dies before it can record it."""
    with ExitStack() as journal_lock:
        with customers.delay_commits(story.shop):
            await story.approve(command_id)
            await story.worker.until(lambda: customers.is_being_written(story.shop))
            journal_lock.enter_context(customers.delay_writes(story.play.home / "remit.db"))
        await story.worker.until(lambda: bool(customers.credits(story.shop)))
        await story.worker.kill()
    story.play.say(f"kill -9 {story.worker.process.pid}, after COMMIT and before Remit could record it", "red")
