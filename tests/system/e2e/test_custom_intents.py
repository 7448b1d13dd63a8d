"""Custom intents as an operator and an agent use them: remit.toml, tokens, tools, approval and status."""

import asyncio
import contextlib
import json
import shutil
import tarfile

import pytest
from mcp import Client, MCPError, StdioServerParameters, stdio_client

from execution.bus.memory import MemoryBus
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.doctor import run_checks
from server.gateway.tools import IncomingToolCall
from server.intents.ports import build_adapters
from tests.repo.tree import ROOT
from tests.server.console.visitor import Visitor, text
from tests.support.administration import approve, issue
from tests.support.desk import furnish
from tests.support.diagnostics import read
from tests.system.e2e.world import Agent, Home, answer, environment

REFUND = {"order_id": "o-1", "cents": 500}
SECTIONS = """
[engine]
sweep_s = 0.05
[intent.refund]
file = "ledger_intent.py"
ledger = "ledger"
api_key_file = "secrets/shop"
[intent.credit]
file = "ledger_intent.py"
api_key_file = "secrets/shop"
[intent.credit.eu]
ledger = "ledger"
[intent.credit.us]
ledger = "us-ledger"
"""


@pytest.fixture
def desk(tmp_path):
    made = furnish(tmp_path, installation="test", url="", smtp_port=1)
    made.settings.write_text(made.settings.read_text().partition("[site.blog]")[0] + SECTIONS)
    shutil.copy(ROOT / "tests/testbeds/ledger_intent.py", tmp_path)
    (tmp_path / "ledger").touch()
    (tmp_path / "secrets/shop").touch(mode=0o600)
    (tmp_path / "secrets/shop").write_text("first-secret\n")
    made.create_journal()
    return made


def ledger(desk):
    return [json.loads(line) for line in (desk.home / "ledger").read_text().splitlines()]


@contextlib.asynccontextmanager
async def serving(desk, *scope):
    """Yield a function that calls a tool. The gateway and a worker run in this process."""
    await issue(desk, *(scope or ("--intent", "refund,credit")))
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        tools, outside, stop = at.tools(), build_adapters(at), asyncio.Event()

        async def call(name, **arguments):
            given = {"wait_seconds": 20, **arguments}
            done = await tools.call(
                IncomingToolCall(name=name, arguments=given, caller=at.token_file(), envelope=given)
            )
            return done.result.model_dump(exclude_none=True)

        worker = asyncio.create_task(at.worker(outside.ports, MemoryBus()).run(stop, grace_s=1))
        try:
            yield call
        finally:
            stop.set()
            await worker
            await outside.aclose()


async def finished(desk, call, tool="propose_refund", **changes):
    command = (await call(tool, **REFUND | changes))["command_id"]
    await approve(desk, command)
    return await call("query_command_status", command_id=command)


async def test_a_gateway_without_the_secret_offers_only_the_configured_tools(desk):
    (desk.home / "secrets/shop").unlink()
    await issue(desk, "--intent", "refund")
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        tools = {tool.name: tool.input_schema for tool in at.tools().texts}
        call = IncomingToolCall(
            name="propose_refund", arguments=REFUND | {"wait_seconds": 0}, caller=at.token_file(), envelope={}
        )
        assert (await at.tools().call(call)).result.state == "QUEUED"
        assert "publish" not in at.tools().instructions
    assert list(tools) == ["propose_refund", "propose_credit", "propose_plan", "propose_undo", "query_command_status"]
    assert tools["propose_refund"]["required"] == ["order_id", "cents"]
    assert "place" in tools["propose_credit"]["required"]
    assert tools["propose_refund"]["properties"]["lines"]["items"]["required"] == ["sku"]


async def test_a_refund_is_paid_once_with_the_current_secret(desk):
    async with serving(desk) as call:
        first = await finished(desk, call, lines=[{"sku": "a"}], notify=True)
        again = await call(
            "propose_refund", order_id="o-1", cents="500", lines='[{"sku": "a"}]', notify="true", place=""
        )
        (desk.home / "secrets/shop").write_text("second-secret\n")
        await finished(desk, call, order_id="o-2")
    assert (first["state"], first["live"]) == ("SUCCESS", True)
    assert (again["command_id"], again["deduplicated"]) == (first["command_id"], True)
    assert [entry["key"] for entry in ledger(desk)] == ["first-secret", "second-secret"]


async def test_an_agent_corrects_a_proposal_that_it_finds_by_key(desk):
    async with serving(desk) as call:
        await call("propose_refund", order_id="Ch_1", cents=5)
        edit = (await call("query_command_status", object_id="Ch_1", for_edit=True))["edit"]
        corrected = await call(edit["tool"], **edit["arguments"] | {"cents": 6})
    assert corrected["object"]["version"] == 2


async def test_arguments_and_scope_are_enforced(desk):
    allowed = {"order_id": "Ch_1", "cents": 5, "place": "eu"}
    async with serving(desk, "--intent", "credit", "--place", "eu", "--object", "Ch_1") as call:
        for change, code, field in [
            ({"place": "us"}, "resource_not_granted", "place"),
            ({"order_id": "ch_1"}, "resource_not_granted", "key"),
            ({"place": None}, "missing_argument", "place"),
            ({"cents": True}, "invalid_argument", "cents"),
            ({"cents": 0}, "invalid_argument", "cents"),
            ({"cent": 1}, "unknown_argument", "cents"),
            ({"lines": [{}]}, "missing_argument", "lines.0.sku"),
        ]:
            refusal = await call("propose_credit", **allowed | change)
            assert (refusal["code"], refusal["field"]) == (code, field)
        assert (await call("propose_refund", **REFUND))["code"] == "intent_not_granted"
        assert (await call("propose_credit", **allowed, preview=True))["pivot"] == "PAY"
        listed = await call("query_command_status", detail="detailed")
        assert (listed["commands"], listed["allowed"]) == ([], {"propose_credit.place": ["eu"]})
        assert [each["tool"] for each in listed["limits"]] == ["propose_credit"]
        assert (await desk.asks("freeze", "on", "--scope", "site:eu", "--reason", "audit")).code == 0
        assert (await call("propose_credit", **allowed))["code"] == "frozen"


def test_configuration_errors_name_the_cause(desk):
    (desk.home / "broken.py").write_text("print('noise')\nimport missing_sdk\n")
    valid = desk.settings.read_text()
    for before, after, expected in [
        ('ledger = "ledger"', 'legder = "ledger"', "Did you mean `ledger`?"),
        ('ledger = "us-ledger"', "", "intent.credit.us.ledger"),
        ('ledger = "us-ledger"', 'risk = "none"', "intent.credit.us.risk"),
        ('api_key_file = "secrets/shop"', 'api_key = "hunter2"', "api_key_env"),
        ('api_key_file = "secrets/shop"', "", "missing secret"),
        ('"us-ledger"', '"https://me:hunter2@shop.invalid"', "contains a password"),
        ('refund]\nfile = "ledger_intent.py"', "uninstalled]", "remit.intents"),
        ("ledger_intent.py", "absent.py", "absent.py"),
        ("ledger_intent.py", "broken.py", "broken.py, line 2"),
        ("[intent.refund]", "[intent.refunds]", "[intent.refund]"),
        ("[intent.refund]", "[intent.site]", "reserved"),
    ]:
        desk.settings.write_text(valid.replace(before, after))
        result = desk.remit("ls")
        assert result.error == "config_invalid"
        assert expected in result.stdout
        assert "hunter2" not in result.stdout


async def test_status_distinguishes_verified_accepted_and_failed(desk):
    async with serving(desk) as call:
        verified = await finished(desk, call)
        accepted = await finished(desk, call, "propose_credit", place="eu")
        unpaid = await call("propose_refund", order_id="unpaid", cents=1)
    assert verified["verified"]
    assert "Refund o-1 is paid and verified" in verified["say_to_user"]
    assert (accepted["done"], accepted["verified"], accepted["live"]) == (True, False, False)
    assert "accepted" in accepted["say_to_user"]
    assert "The order was never paid." in unpaid["say_to_user"]
    assert (await desk.asks("audit", "--pace", "0")).document["findings"] == []
    (desk.home / "ledger").write_text("")
    assert [each["kind"] for each in (await desk.asks("audit", "--pace", "0")).document["findings"]] == ["DRIFT"]
    desk.rewrite(SECTIONS, "")
    assert "accepted" in (await desk.asks("status", accepted["command_id"])).document["say_to_user"]


async def test_the_approver_sees_every_argument_and_is_warned_of_a_repeat(desk):
    async with serving(desk) as call:
        first = (await finished(desk, call, note="", lines=[{"sku": "a\u202eb"}]))["command_id"]
        repeat = (await desk.asks("repeat", first, "--reason", "bounced")).document["command_id"]
        await call("query_command_status", command_id=repeat)
        for words in ([repeat], ["--many"]):
            screen = " ".join((await desk.asks("approve", *words, "--show", as_json=False)).stdout.split())
            count = '"count": 1' if "--many" in words else "count sku 1"
            for row in ("cents 500", 'note ""', "notify false", count, "U+202E", "Pay the money back."):
                assert row in screen
        assert first in str((await desk.asks("approve", repeat, "--show")).document["cautions"])
    assert len(ledger(desk)) == 1


def test_an_operator_previews_a_proposal(desk):
    (desk.home / "arguments.json").write_text(json.dumps(REFUND))
    assert desk.remit("preview", "propose", "refund", str(desk.home / "arguments.json")).document["pivot"] == "PAY"
    assert desk.remit("preview", "propose", "credit", str(desk.home / "arguments.json")).error == "missing_argument"


async def test_a_revision_corrects_a_failed_proposal_but_not_a_successful_one(desk):
    async with serving(desk) as call:
        assert (await finished(desk, call, cents=20_000))["error_code"] == "too_much"
        conflict = await call("propose_refund", **REFUND)
        assert (conflict["field"], conflict["next_version"]) == ("revision", 2)
        assert (await finished(desk, call, revision=2))["verified"]
        assert "next_version" not in await call("propose_refund", **REFUND)
        assert (await call("propose_refund", **REFUND, revision=3))["code"] == "already_done"
    assert [entry["cents"] for entry in ledger(desk)] == [500]


async def test_a_support_bundle_has_no_secret_setting_or_argument(desk):
    async with serving(desk) as call:
        command = (await finished(desk, call, note="private-note"))["command_id"]
    assert (await desk.asks("why", command, "--bundle", str(desk.home / "bundle.tgz"))).code == 0
    with tarfile.open(desk.home / "bundle.tgz") as bundle:
        content = b"".join(bundle.extractfile(member).read() for member in bundle)
    assert b"intent_loaded" in content
    assert [value for value in (b"first-secret", b"us-ledger", b"private-note") if value in content] == []


async def test_a_support_bundle_has_a_stored_result_only_on_request(desk):
    source = desk.home / "ledger_intent.py"
    result = 'return remit.Result(ctx.key, data={"payee": "canary-payee"})\n'
    source.write_text(source.read_text().replace("return ctx.key\n", result))
    async with serving(desk) as call:
        command = (await finished(desk, call))["command_id"]
    for options in ((), ("--with-content",)):
        bundle = desk.home / f"{len(options)}.tgz"
        assert (await desk.asks("why", command, "--bundle", str(bundle), *options)).code == 0
        found = [name for name, content in read(bundle).items() if "canary-payee" in content]
        assert bool(found) == bool(options), found


async def test_the_doctor_reports_untested_credentials_and_waiting_commands(desk):
    (desk.home / "ledger").unlink()
    async with serving(desk) as call, asyncio.timeout(30):
        assert "were not tested" in (await run_checks(desk.home, offline=True)).verdict
        command = (await call("propose_refund", **REFUND))["command_id"]
        await approve(desk, command)
        while "unavailable" not in str(await call("query_command_status", command_id=command, wait_seconds=1)):
            pass
    report = await run_checks(desk.home, offline=True)
    (waiting,) = [each.symptom for each in report.checked if each.symptom.code == "commands_waiting"]
    assert command in waiting.fix
    assert report.verdict.startswith("Commands are waiting")


def test_a_broken_intent_prevents_neither_a_freeze_nor_the_doctor(desk):
    (desk.home / "ledger_intent.py").write_text("def (")
    assert desk.remit("freeze", "on", "--scope", "site:eu", "--reason", "incident").code == 0
    report = desk.remit("doctor", "--offline").stdout
    assert "SyntaxError" in report
    assert "files_private" in report


@pytest.mark.slow
async def test_an_installed_intent_is_approved_in_the_console_killed_and_resumed(desk, monkeypatch):
    info = desk.home / "ledger_intent-1.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Name: ledger-intent\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[remit.intents]\nrefund = ledger_intent:intent\n")
    monkeypatch.syspath_prepend(desk.home)
    desk.rewrite('[intent.refund]\nfile = "ledger_intent.py"', "lease_s = 2\nrenew_s = 0.5\n[intent.refund]")
    await issue(desk, "--intent", "refund")
    program, *words = Home(desk.home).serving()
    server = StdioServerParameters(command=program, args=words, env=environment(PYTHONPATH=f"{ROOT}:{desk.home}"))
    async with Client(stdio_client(server)) as client, open_installation(load_config(desk.home)) as at:
        arguments = REFUND | {"note": "crash", "lines": [{"sku": "<b>mug</b>"}], "wait_seconds": 20}
        command = answer(await client.call_tool("propose_refund", arguments))["command_id"]
        olivia = Visitor(console_app(at))
        await olivia.logs_in()
        for path in ("/", "/commands", f"/commands/{command}", f"/approvals/{command}"):
            page = await olivia.get(path)
            assert "Refund an order" in text(page)
            assert "article" not in text(page).lower()
        assert all(row in text(page) for row in ("cents 500", 'lines 1 item count sku 1 "<b>mug</b>"'))
        assert (await olivia.submit(page, f"/approvals/{command}", slug="o-1")).status_code == 200
        with pytest.raises(MCPError):
            await Agent(client).settled(command)
    assert len(ledger(desk)) == 1
    async with serving(desk) as call:
        assert (await call("query_command_status", command_id=command))["verified"]
    assert len(ledger(desk)) == 1
