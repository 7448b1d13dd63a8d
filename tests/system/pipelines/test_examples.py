"""The programs in `examples/pipelines` run unchanged, with scripted models and tokens that expire during a run."""

import json
import re
import shutil
import subprocess
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from capabilities.token import SKEW_S
from tests.adapters.database.writing import arguments
from tests.server.operations.people.conftest import editing
from tests.support.availability import require_services
from tests.support.services import wait_until
from tests.support.stale_reads import journal
from tests.system.pipelines.shop import EXAMPLES, new_shop
from tests.testbeds.agents.model import Call, ScriptedModel
from tests.testbeds.agents.model_apis import OpenAiChat, OpenAiResponses
from tests.testbeds.clients import RUN_MAX_S, cache, missing_clients, node_program

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("pipeline examples")]
TOKEN_TTL_S = 5
LANGGRAPH = "langgraph_job.py"
ENDING_JOBS = ("openai_agents_job.py", "pydantic_ai_job.py", "vercel_ai_job.mjs")


class SupportModel(ScriptedModel):
    """Gives a voucher in each turn, without a request ID, and waits only as long as Remit's `note` says."""

    def __init__(self, api, name):
        super().__init__(api)
        self.name = name
        self.commands = []

    def reply_to(self, request):
        if self.script is None:
            self.play(self.resolve(amount=7 if "Make it 7" in json.dumps(request) else 5))
        return super().reply_to(request)

    def resolve(self, amount):
        if not self.commands:
            for number in range(2):  # two refusals in a row must not end the run
                yield Call("query_shop_sql", {"arguments": {"sql": f"DELETE FROM voucher WHERE id = {number}"}})
            refused_from_s = time.time() + TOKEN_TTL_S + SKEW_S + 1
            wait_until(lambda: time.time() > refused_from_s, timeout_s=RUN_MAX_S)
        result = yield Call("propose_shop_sql", {"arguments": voucher(self.name, amount)})
        command_id = re.search(r"cmd_\w+", result)[0]
        while attempt := re.search(r"attempt=(\d+)", result):
            wait = {"command_id": command_id, "until": "done", "attempt": int(attempt[1])}
            result = yield Call("query_command_status", wait)
        self.commands.append(command_id)
        return "Proposed."


def voucher(name, amount):
    return arguments(f"INSERT INTO voucher (issued_by, amount) VALUES ('{name}', {amount})")


def amounts(shop, name):
    return [amount for (amount,) in shop.sql(f"SELECT amount FROM voucher WHERE issued_by = '{name}' ORDER BY id")]


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    require_services(missing=missing_clients())
    with new_shop(tmp_path_factory.mktemp("examples")) as shop:
        with editing(shop.desk) as settings:
            settings["issuer"]["token_ttl_s"] = TOKEN_TTL_S
        shop.server.start()
        yield shop


@pytest.fixture(scope="module")
def jobs(shop):
    """They start together, so that their tokens expire in the same half minute."""
    return {file: new_job(shop, file) for file in (LANGGRAPH, *ENDING_JOBS)}


def new_job(shop, file):
    bot = shop.add_bot(Path(file).stem.replace("_", "-"))
    model = SupportModel(OpenAiChat() if file == LANGGRAPH else OpenAiResponses(), file)
    shop.cleanup.callback(model.server_close)
    shop.cleanup.callback(model.shutdown)
    shutil.copy(EXAMPLES / file, bot.folder)
    (bot.folder / "node_modules").symlink_to(cache() / "vercel/node_modules")
    program = cache() / "frameworks/bin/python" if file.endswith(".py") else node_program()
    variables = {"OPENAI_BASE_URL": model.url, "OPENAI_API_KEY": "none", "OPENAI_AGENTS_DISABLE_TRACING": "1"}
    variables["MODEL"] = "openai:scripted" if file.endswith(".py") else "scripted"

    def start():
        return bot.start("job", program, file, EXAMPLES / "tickets.json", **variables)

    if file != LANGGRAPH:
        bot.start_receiver()
    return SimpleNamespace(bot=bot, commands=model.commands, start=start, process=start())


def shown(shop, command_id):
    wait_until(lambda: shop.desk.remit("status", command_id).document["next_action"] != "wait", timeout_s=RUN_MAX_S)
    return shop.desk.remit("approve", command_id, "--show").document


def session_of(shop, command_id):
    ((params,),) = journal(shop.desk, "SELECT params FROM commands WHERE command_id = ?", command_id)
    return json.loads(params).get("session")


def approve(shop, command_id):
    key = str(next(shop.desk.home.glob("operators/*.pem")))
    signed = ("--hash", shown(shop, command_id)["content_hash"], "--operator-key", key)
    assert shop.desk.remit("approve", command_id, *signed).code == 0


@pytest.mark.parametrize("file", ENDING_JOBS)
def test_a_job_ends_while_approvals_wait_and_its_receiver_hears_the_outcomes(shop, jobs, file):
    job = jobs[file]
    assert job.process.wait(RUN_MAX_S) == 0, job.process.log.read_text()
    assert amounts(shop, file) == []
    assert session_of(shop, job.commands[0])
    for command_id in job.commands:
        approve(shop, command_id)
    wait_until(lambda: len(job.bot.outcomes()) == 2, timeout_s=RUN_MAX_S)
    assert job.bot.outcomes() == [("T-1001", "succeeded"), ("T-1002", "succeeded")]
    assert amounts(shop, file) == [5, 5]


def test_the_webhook_resumes_langgraph_after_a_kill(shop, jobs):
    job = jobs[LANGGRAPH]
    job.process.wait_for(lambda: len(job.commands) == 2)
    first, second = job.commands
    assert session_of(shop, first)
    shown(shop, second)
    assert shop.desk.remit("reject", second, "--reason", "Not owed").code == 0
    job.process.wait_for(lambda: "T-1002 rejected" in job.process.log.read_text())
    job.process.stop()

    shown(shop, first)
    assert shop.desk.remit("request-changes", first, "--comment", "Make it 7").code == 0
    process = job.start()
    process.wait_for(lambda: len(job.commands) == 3)
    approve(shop, job.commands[2])
    process.wait_for(lambda: "T-1001 succeeded" in process.log.read_text())
    assert amounts(shop, LANGGRAPH) == [7]


def test_curl_proposes_once_and_explains_a_wrong_secret_and_a_reused_id(shop):
    bot = shop.add_bot("curl")

    def call(tool, given, **variables):
        command = [EXAMPLES / "call.sh", tool, json.dumps({"request_id": 'it\'s "T-7"', **given})]
        return subprocess.run(command, env=bot.variables | variables, capture_output=True, text=True)

    command_id = json.loads(call("propose_shop_sql", {"arguments": voucher("curl", 5)}, REMIT_SESSION="run-1").stdout)[
        "command_id"
    ]
    assert session_of(shop, command_id) == "run-1"
    reused = call("propose_shop_sql", {"arguments": voucher("curl", 6)})
    assert (reused.returncode, json.loads(reused.stdout)["command_id"]) == (1, command_id)
    refused = call("query_command_status", {}, REMIT_CLIENT_SECRET="wrong")
    assert (refused.returncode, json.loads(refused.stderr)["error"]) == (1, "invalid_client")
    approve(shop, command_id)
    wait_until(lambda: json.loads(call("query_command_status", {"until": "done"}).stdout)["done"], timeout_s=RUN_MAX_S)
    assert amounts(shop, "curl") == [5]
