"""People and the agent see an erasable command's values, and no file of the home holds them after the erasure."""

import asyncio
import json
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest

from remit.orders.memory import MemoryShop
from server.console.app import console_app
from server.gateway.tools import IncomingToolCall
from tests.faults.soak.orders import storefront
from tests.repo.tree import ROOT
from tests.server.console.visitor import Visitor, text
from tests.support.engine.backups import put_back, saved
from tests.support.intents.wallet import shop as shop
from tests.system.e2e.world import Home

KEY, ADDRESS = "canary-key", "1 canary-street " * 600  # long enough for SQLite's overflow pages


@pytest.fixture
async def post(shop):
    settings = shop.desk.settings
    settings.write_text(settings.read_text().replace("wallet_intent.py", str(ROOT / "tests/testbeds/parcel_intent.py")))
    await shop.start()
    return shop


def holding_canary(home):
    """Search in another process, because closing a database file here would drop this process's SQLite locks."""
    found = subprocess.run(["grep", "-rlai", "canary", "."], cwd=home, capture_output=True, text=True, check=False)
    assert found.returncode in (0, 1), found.stderr
    return found.stdout.split()


async def call(post, tool="query_command_status", **arguments):
    given = {"wait_seconds": 0, **arguments}
    done = await post.tools.call(
        IncomingToolCall(name=tool, arguments=given, caller=post.at.token_file(), envelope=given)
    )
    return done.result.model_dump(exclude_none=True)


async def finished(post, **more):
    command = (await post.refund(KEY, 5, address=ADDRESS, **more)).command_id
    await post.approve(command)
    await post.run(command, after_s=60)
    return command


async def console(post):
    visitor = Visitor(console_app(post.at))
    await visitor.logs_in()
    return visitor


async def test_the_approver_and_the_agent_see_the_values(post):
    command, visitor = (await post.refund(KEY, 5, address="canary-street")).command_id, await console(post)
    printed = (await post.desk.asks("approve", command, "--show", as_json=False)).stdout
    for shown in (printed, text(await visitor.get(f"/approvals/{command}"))):
        assert all(f"canary-{part}" in shown for part in ("title", "street", "fact"))
    assert (await call(post, object_id=KEY, for_edit=True))["edit"]["arguments"]["address"] == "canary-street"
    assert [each["command_id"] for each in (await call(post, search="canary-title"))["commands"]] == [command]
    assert (await call(post, "propose_refund", order_id=KEY, amount=5, place="eu"))["differing"] == ["address"]
    assert "artifact_in_use" in (await post.desk.asks("artifact", "erase", command, "--yes")).stdout
    await post.approve(command)
    result = (await call(post, command_id=command))["untrusted"]["results"]["pay"]
    assert (result["id"], result["output"]) == (f"parcels/{KEY}", "canary-output")
    assert "canary-label" in text(await visitor.get(f"/commands/{command}"))
    again = (await post.remit(f"repeat {command} --reason again"))["command_id"]
    await post.run(again)
    assert (await post.approve(again)).live
    assert (await post.remit(f"artifact erase {command} --yes"))["related_commands"] == [again]
    assert "canary-label" in json.dumps(await call(post, command_id=again))


async def test_another_agent_does_not_get_the_results(post):
    command = await finished(post)
    await post.remit(f"token issue --agent auditor --query-only --any --out {Home(post.desk.home).token}")
    status = await call(post, command_id=command)
    assert (status["state"], status.get("untrusted")) == ("SUCCESS", None)


async def test_a_refusal_is_shown_as_text_and_then_erased(post):
    command, visitor = await finished(post, fault="refused"), await console(post)
    status = await call(post, command_id=command, detail="detailed")
    (message,), review = status.pop("untrusted")["messages"], status["reviews"][0]["review_id"]
    assert (message["code"], "canary-refusal" in message["text"]) == ("bad_address", True)
    assert "canary-refusal" not in json.dumps(status)
    for words in (("why", command), ("review", "show", review)):
        printed = (await post.desk.asks(*words, as_json=False)).stdout
        assert ("canary-refusal" in printed, "\x1b[31m" in printed) == (True, False)
    for path in (f"/commands/{command}", f"/reviews/{review}"):
        assert "&lt;b&gt;canary-refusal" in (await visitor.get(path)).text
    await post.remit(f"cancel {command} --reason wrong")
    await post.run(command)
    await post.remit(f"artifact erase {command} --yes")
    assert holding_canary(post.desk.home) == []
    assert (await visitor.get(f"/reviews/{review}")).status_code == 200


@pytest.mark.parametrize("fault", ["", "lost"])
async def test_an_erased_command_leaves_no_bytes_and_still_deduplicates(post, fault):
    command = await finished(post, fault=fault)
    await post.remit("audit")
    assert holding_canary(post.desk.home)
    for _ in range(2):
        await post.remit(f"artifact erase {command} --yes")
    assert await post.propose(KEY, 5, address=ADDRESS, fault=fault) == command
    assert (await call(post, "propose_refund", order_id=KEY, amount=6, place="eu"))["code"] == "idempotency_conflict"
    assert (await post.desk.asks("repeat", command, "--reason", "again")).code != 0
    assert "DRIFT" not in (await post.desk.asks("audit")).stdout
    assert "canary" not in json.dumps(await call(post, command_id=command, detail="detailed"))
    assert "erased" in text(await (await console(post)).get(f"/commands/{command}"))
    await post.remit("verify")
    assert (holding_canary(post.desk.home), post.wrote()) == ([], ["5"])


async def test_erasure_reaches_archives_and_restored_backups(post):
    home, command = post.desk.home, (await post.refund(KEY, 5, address=ADDRESS)).command_id
    await post.remit(f"cancel {command} --reason wrong")
    await post.run(command)
    await post.propose("later", 1)  # the newest events are never archived
    await post.stack.aclose()
    assert (await post.remit("archive --older-than 0s"))["commands"] == 1
    saved(home)
    await post.remit(f"artifact erase {command} --yes")
    put_back(home)
    (home / "backup").unlink()
    shutil.rmtree(home / "saved")
    assert holding_canary(home)
    await post.desk.asks("ls")
    assert holding_canary(home) == []


async def test_rules_match_sealed_values_and_an_erasure_does_not_refill_their_budget(post):
    await post.remit("rule add small --intent refund --amount amount --total 60 --where address=home")
    assert "address" in await post.why_manual("a", 50, address="elsewhere")
    await post.remit(f"artifact erase {(await post.refund('b', 50, address='home')).command_id} --yes")
    assert "budget" in await post.why_manual("c", 50, address="home")
    assert post.wrote() == ["50"]


@pytest.mark.parametrize("approved", [False, True])
async def test_altered_arguments_are_neither_shown_nor_sent(post, approved):
    command = (await post.refund(KEY, 5, address="home")).command_id
    if approved:
        await post.remit("freeze on --all")
        await post.approve(command)
        await post.remit("freeze off --all")
    with closing(sqlite3.connect(post.desk.home / "remit.db")) as database, database:
        database.execute("UPDATE artifacts SET content = CAST(replace(CAST(content AS TEXT), 'home', 'away') AS BLOB)")
    if approved:
        assert (await post.run(command, after_s=60)).error_code == "artifact_missing"
    else:
        assert "artifact_missing" in (await post.desk.asks("approve", command, "--show")).stdout
    assert post.wrote() == []


async def test_a_later_command_replaces_one_on_the_same_sealed_target(post):
    first = await finished(post)
    (post.desk.home / "ledger").write_text("")
    assert (await post.approve((await post.refund("second", 6, address=ADDRESS)).command_id)).live
    assert (await call(post, command_id=first))["live"] is False
    assert (await post.remit("audit"))["findings"] == []


@pytest.mark.slow
async def test_calls_of_a_wrapped_server_are_erasable_by_default(shop, tmp_path_factory):
    home, notes = shop.desk.home, tmp_path_factory.mktemp("upstream") / "notes"
    server = [sys.executable, ROOT / "tests/testbeds/notes_mcp.py", notes]
    wrap = [sys.executable, "-m", "remit", "wrap", "notes", "--yes", "--home", home, "--", *server]
    await asyncio.to_thread(subprocess.run, wrap, check=True, capture_output=True)
    await shop.token("--intent notes")
    await shop.start()
    commands = []
    for tool, arguments in (("add_note", {"text": "canary-note", "reference": "r"}), ("list_notes", {})):
        commands.append((await call(shop, f"propose_notes_{tool}", arguments=arguments))["command_id"])
        await shop.run(commands[-1])
        await shop.approve(commands[-1])
    assert "canary-note" in json.dumps((await call(shop, command_id=commands[-1]))["untrusted"])
    for command in commands:
        await shop.remit(f"artifact erase {command} --yes")
    assert holding_canary(home) == []


async def test_erasing_a_non_erasable_command_is_refused(shop):
    command = (await shop.refund("a", 5)).command_id
    assert "not_erasable" in (await shop.desk.asks("artifact", "erase", command, "--yes")).stdout


@pytest.mark.slow
async def test_the_customer_and_address_of_an_order_are_erased(tmp_path):
    order = {"order_id": "o-1", "items": [{"sku": "mug", "quantity": 1}], "total_cents": 900, "currency": "EUR"}
    async with storefront(tmp_path, MemoryShop({"mug": 3}), "fail") as front:
        view = await front.place(order | {"customer": "canary@example.com", "ship_to": "1 Canary Wharf"})
        assert (view.state, view.object_id, bool(holding_canary(tmp_path))) == ("SUCCESS", "o-1", True)
        assert (await front.desk.asks("artifact", "erase", view.command_id, "--yes")).code == 0
        assert holding_canary(tmp_path) == []
