"""The files in examples/ against Gitea, localstripe and mcp-server-git, with lost responses and SIGKILL.

An agent proposes over MCP, an operator approves, and the worker is a separate process. Effects are counted in the other
software, never through Remit.
"""

import asyncio
import contextlib
import os
import shlex
import subprocess
import sys

import pytest

from tests.support.examples import EXAMPLES, Deployment
from tests.support.services import wait_until
from tests.testbeds.fault_proxy import Fault
from tests.testbeds.third_party import servers

pytestmark = [pytest.mark.slow, pytest.mark.services]


@pytest.fixture
def remit(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Deployment(tmp_path, stack)


def problems(scenarios):
    return {each["scenario"]: [found["code"] for found in each["findings"]] for each in scenarios if each["findings"]}


def test_example_intents_stay_within_their_line_limit():
    assert len((EXAMPLES / "git/branch.toml").read_text().splitlines()) <= 15
    assert len((EXAMPLES / "gitea/incident.toml").read_text().splitlines()) <= 80


async def test_gitea_gets_each_milestone_issue_and_comment_once(remit):
    gitea, base = remit.stack.enter_context(servers.gitea()), "/api/v1/repos/acme/ops"
    gitea.post("/api/v1/user/repos", json={"name": "ops"})
    proxy = remit.proxy_to(gitea)
    remit.enable("gitea/incident.toml", url=proxy.url, owner="acme", repository="ops", token_file="secrets/api")
    text = {"title": 'Café "down" ${key}', "update": "We are on it."}

    def counts():
        return [
            int(gitea.get(f"{base}/{kind}").headers["X-Total-Count"])
            for kind in ("milestones", "issues", "issues/comments")
        ]

    async with remit.serving("incident"):
        for done, kind in enumerate(("lost", "killed"), start=1):
            remit.faults(proxy, kind, *[f"POST {base}"] * 3, "DELETE")
            opened = await remit.run("incident", incident_id=kind, **text)
            assert (opened["state"], opened["verified"]) == ("SUCCESS", True)
            refused = await remit.run("incident", incident_id=f"{kind}-2", assignees=["nobody"], **text)
            assert refused["state"] == "COMPENSATED"
            assert counts() == [done] * 3
    assert (remit.kills, sum(seen.fault is Fault.DROP_AFTER for seen in proxy.seen)) == (4, 4)
    assert proxy.landed("DELETE") == 2
    assert gitea.get(f"{base}/issues/1").json()["title"] == text["title"]

    scenarios = await remit.fault_test(
        "incident", {"incident_id": "{id}", **text}, "--only=late-commit", "--only=sent-twice"
    )
    assert problems(scenarios) == {}
    assert counts() == [2 + sum(each["effects"]["issue"] for each in scenarios)] * 3


async def test_localstripe_charges_and_refunds_once(remit):
    stripe = remit.stack.enter_context(servers.localstripe())
    proxy = remit.proxy_to(stripe)
    for example in ("stripe/payment.toml", "stripe/refund.toml"):
        remit.enable(example, url=proxy.url, api_key_file="secrets/api")

    def customer(number="4242424242424242"):
        card = {"number": number, "exp_month": 12, "exp_year": 2090, "cvc": "123"}
        token = stripe.post("/v1/tokens", json={"card": card}).json()["id"]
        created = stripe.post("/v1/customers", data={"source": token}).json()
        return {"customer": created["id"], "payment_method": created["default_source"]}

    def listed(kind, **query):
        return stripe.get(f"/v1/{kind}", params={"limit": 1000, **query}).json()["data"]

    async with remit.serving("payment,refund"):
        for kind, earlier in (("lost", 100), ("killed", 0)):  # the first lookup needs a second page
            buyer = customer()
            for _ in range(earlier):
                stripe.post("/v1/payment_intents", data={**buyer, "amount": 1, "currency": "eur"})
            remit.faults(proxy, kind, *["POST"] * 3)
            assert (await remit.run("payment", order_id=kind, **buyer, cents=2000))["state"] == "SUCCESS"
            (charge,) = listed("charges", customer=buyer["customer"])
            assert (await remit.run("refund", charge=charge["id"], cents=2001))["state"] == "FAILED"
            assert (await remit.run("refund", charge=charge["id"], cents=500, revision=2))["state"] == "SUCCESS"
        declined = await remit.run("payment", order_id="declined", **customer("4000000000000341"), cents=2000)
    assert (declined["state"], declined["error_code"]) == ("FAILED", "card_declined")
    assert sorted(each["amount"] for each in listed("balance_transactions")) == [-500, -500, 2000, 2000]
    assert (remit.kills, sum(seen.fault is Fault.DROP_AFTER for seen in proxy.seen)) == (3, 3)

    # localstripe ignores idempotency keys, and the fault test must notice.
    arguments = {"order_id": "{id}", **customer(), "cents": 100}
    scenarios = await remit.fault_test("payment", arguments, "--only=undo_authorize", "--only=authorize:sent-twice")
    assert problems(scenarios).keys() == {"authorize:sent-twice"}
    assert "not_idempotent" in problems(scenarios)["authorize:sent-twice"]
    cancelled = [each for each in listed("payment_intents") if each["status"] == "canceled"]
    assert len(cancelled) == sum(each["effects"]["undo_authorize"] for each in scenarios) > 0


@pytest.fixture
def git(tmp_path):
    def run(*words):
        author = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
        return subprocess.check_output(["git", "-C", tmp_path / "repository", *author, *words], text=True).split()

    (tmp_path / "repository").mkdir()
    run("init", "--initial-branch=main")
    run("commit", "--allow-empty", "--message=Start")
    return run


async def test_mcp_server_git_creates_each_branch_once(remit, git, tmp_path, monkeypatch):
    server, launcher = servers.installed("mcp-server-git", "mcp-server-git"), tmp_path / "mcp-server-git"
    relay = [sys.executable, servers.HERE / "stdio_relay.py", tmp_path, "git_create_branch", server]
    launcher.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, relay))} "$@"\n')
    launcher.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    remit.enable("git/branch.toml", repository=tmp_path / "repository")

    def calls():
        return (tmp_path / "calls").read_text().count("\n")

    def kill_during_the_call():
        wait_until(lambda: calls() == 2, timeout_s=60)
        remit.kill()

    async with remit.serving("branch"):
        lost = await remit.run("branch", branch="fix/lost")
        (tmp_path / "hang").touch()
        killed, _ = await asyncio.gather(remit.run("branch", branch="killed"), asyncio.to_thread(kill_during_the_call))
    assert [(each["state"], each["verified"]) for each in (lost, killed)] == [("SUCCESS", True)] * 2
    assert git("branch", "--format=%(refname:short)") == ["fix/lost", "killed", "main"]
    assert (calls(), remit.kills) == (2, 1)


async def test_a_skeleton_from_the_tool_list_works_unedited(remit, git, tmp_path):
    server = str(servers.installed("mcp-server-git", "mcp-server-git"))
    made = await remit.desk.asks("intent", "new", "fork", "--mcp", server, "--tool", "git_create_branch", "--enable")
    assert made.code == 0, made.stdout
    arguments = {"request_id": "{id}", "repo_path": str(tmp_path / "repository"), "branch_name": "b-{id}"}
    scenarios = await remit.fault_test("fork", arguments, "--only", "lost-response")
    assert [(each["result"], each["rulings"]) for each in scenarios] == [("passed", []), ("passed", ["present"])]
    assert git("branch", "--list", "b-*") == sorted(each["arguments"]["branch_name"] for each in scenarios)
