"""Service provisioning end to end: proposal, approval and the company's tables."""

import contextlib
import signal
import sqlite3
import time
from pathlib import Path
from typing import Any, Final

import pytest
from mcp import MCPError

from server.configuration.loader import load_config
from server.runtime.children.sandbox_process import is_listening
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable, token_of
from tests.system.e2e.world import Home, answer

SERVICE: Final = """
[service.broadband]
url = "sqlite:///{home}/sandbox/services.db"

[service.broadband.welcome]
subject = "Welcome, {customer}"
text = "Your {product} is ready."
"""
WANTED: Final = {"application_id": "a-1042", "version": 1, "service": "broadband"}
APPLIED: Final = (
    "INSERT INTO remit_applications"
    " (application_id, customer, product, email, approved_version, signed_version, material_version, paid)"
    " VALUES ('a-1042', 'Ada', 'Fibre 250', 'ada@customer.invalid', 1, 1, 1, 1)"
)
SEEN_MAX_S: Final = 60.0


@pytest.fixture
def home(tmp_path: Path) -> Home:
    """A home with a service, and one customer's application."""
    made = Home.made(tmp_path / "home")
    configuration = made.path / "remit.toml"
    configuration.write_text(configuration.read_text() + SERVICE)
    assert made.remit("migrate").code == 0
    rows(made, APPLIED)
    return made


def rows(home: Home, statement: str) -> list[Any]:
    with contextlib.closing(sqlite3.connect(home.path / "sandbox" / "services.db")) as tables, tables:
        return tables.execute(statement).fetchall()


def opened(home: Home) -> list[Any]:
    return rows(home, "SELECT application_id, customer, status FROM remit_entitlements")


async def test_agent_proposal_provisions_a_service(home: Home) -> None:
    token = token_of(home, "--intent", "provision", "--service", "broadband", agent="clerk")
    with reachable(home) as at:
        async with http_agent(at.mcp, token) as agent:
            listed = await agent.client.list_tools()
            assert [tool.name for tool in listed.tools] == [
                "propose_provisioning",
                "query_command_status",
            ]
            preview = answer(await agent.call("propose_provisioning", **WANTED, preview=True))
            assert (preview["accepted"], preview["pivot"]) == (False, "ENTITLE_CUSTOMER")
            proposed = answer(await agent.call("propose_provisioning", **WANTED))
            status = await agent.settled(proposed["command_id"])
            assert (status["state"], opened(home)) == ("AWAITING_APPROVAL", [])

            shown = home.remit("approve", proposed["command_id"], "--show", as_json=False).stdout
            assert all(
                said in shown for said in ("to provision a customer's service", "Fibre 250 for Ada", "Your Fibre 250")
            )
            listed_many = home.remit("approve", "--many", "--access", status["decision_id"], "--show")
            assert listed_many.document["items"][0]["article"] == "a-1042 v1 on broadband"
            assert home.approve(proposed["command_id"]).code == 0
            status = await agent.settled(proposed["command_id"])
            assert (status["state"], status["live"]) == ("SUCCESS", True)
            assert opened(home) == [("a-1042", "Ada", "active")]
            assert [m["recipients"] for m in home.sandbox.effects()["messages"]] == [["ada@customer.invalid"]]
            assert home.remit("audit", "--pace", "0").document["findings"] == []
            rows(home, "UPDATE remit_entitlements SET status = 'ended'")
            (ended,) = home.remit("audit", "--pace", "0").document["findings"]
            assert (ended["kind"], ended["code"]) == ("DRIFT", "already_ended")
            assert home.remit("withdraw", proposed["command_id"], "--reason", "x").error == "not_an_article"

            with pytest.raises(MCPError, match="intent_not_granted"):
                await agent.propose()
            unknown = await agent.refused("propose_provisioning", **{**WANTED, "service": "gas"})
            assert unknown["code"] == "resource_not_granted"


async def test_provisioning_resumes_after_a_kill_without_a_second_entitlement(home: Home) -> None:
    token = token_of(home, "--intent", "provision", agent="clerk")
    with reachable(home) as at:
        async with http_agent(at.mcp, token) as agent:
            command_id = answer(await agent.call("propose_provisioning", **WANTED))["command_id"]
            assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
        assert home.approve(command_id).code == 0
        until_s = time.monotonic() + SEEN_MAX_S
        while not opened(home):
            assert time.monotonic() < until_s, "the customer is not let in"
        at.process.send_signal(signal.SIGKILL)
    config = load_config(home.path)
    wait_until(lambda: not is_listening(config), timeout_s=SEEN_MAX_S)  # or the next worker reuses a sandbox that exits
    with reachable(home) as at:
        wait_until(lambda: "worker is up" in at.logged(), timeout_s=SEEN_MAX_S)  # it has started the new sandbox
        async with http_agent(at.mcp, token_of(home, "--query-only", agent="clerk")) as agent:
            status = await agent.settled(command_id)
        told = home.sandbox.effects()["messages"]
    assert (opened(home), status["live"]) == ([("a-1042", "Ada", "active")], True)
    assert (status["state"], len(told)) in (("SUCCESS", 1), ("NEEDS_REVIEW", 1), ("NEEDS_REVIEW", 0))
