"""The issuer verifies the operator's signature on a decision before issuing any token."""

import contextlib
import sqlite3
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

import httpx
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from server.app import open_installation
from server.configuration.loader import load_config
from server.endpoints.http_guard import RequestGuard, allowed_hosts_and_origins
from server.endpoints.token_endpoint import issuer_app
from tests.support.access.tokens import ISSUER, OPEN, Program, pem, registered
from tests.support.administration import PAT, staffed
from tests.support.desk import Desk

WIDENED: Final = "UPDATE decisions SET resources = replace(resources, 'site/blog/one', 'site/blog/*')"
FORGED: Final = {
    "another article": WIDENED,
    "another agent": "UPDATE decisions SET resources = replace(resources, 'by-agent/nightly', 'by-agent/writer')",
    "a longer time": "UPDATE decisions SET valid_until_ms = valid_until_ms + 1",
    "more tokens": "UPDATE decisions SET tokens_max = tokens_max + 1",
    "a lower risk": "UPDATE decisions SET risk_class = 'low'",
    "another opener": f"UPDATE decisions SET opened_by = 'operator:{PAT}'",
    "no decision at all": "UPDATE decisions SET resources = '7'",
    "the signature of another": "UPDATE acts SET act_id = 'act_1' WHERE verb = 'decision open'",
    "another text above the signature": "UPDATE acts SET what = replace(what, 'site/blog/one', 'site/blog/*')",
    "no signature, as in an earlier release": "DELETE FROM acts WHERE verb = 'decision open'",
}


def changed(home: Path, *statements: str) -> None:
    """What somebody does who can write the database."""
    with contextlib.closing(sqlite3.connect(home / "remit.db")) as journal, journal:
        for statement in statements:
            assert journal.execute(statement).rowcount != 0, statement


@pytest.fixture
async def program(desk: Desk) -> AsyncIterator[Program]:
    key, decision = Ed25519PrivateKey.generate(), (await desk.asks(*OPEN)).document["decision_id"]
    registered(desk, key, decision)
    async with open_installation(load_config(desk.home)) as at:
        app = issuer_app(at, RequestGuard(allowed_hosts_and_origins(at.config.settings.token_endpoint)))
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app=app), base_url=ISSUER) as http:
            yield Program(desk, key, decision, http)


@pytest.fixture(scope="module")
def read_files() -> list[str]:
    """The names of the files that this process opens from now on. An audit hook stays, and costs an append."""
    names: list[str] = []
    sys.addaudithook(lambda event, of: names.append(Path(str(of[0])).name) if event == "open" else None)
    return names


@pytest.mark.behaviour("unattended.unread")
async def test_issuer_caches_client_keys_and_reloads_changed_files_immediately(
    program: Program, read_files: list[str]
) -> None:
    stranger, key_file = Ed25519PrivateKey.generate(), program.desk.home / "clients" / "nightly.pem"
    assert await program.asks(stranger) == (401, "bad_signature")
    read_files.clear()
    assert {await program.asks(stranger) for _ in range(20)} == {(401, "bad_signature")}
    assert not {"remit.toml", "nightly.pem"} & set(read_files)
    key_file.write_bytes(pem(stranger))
    assert (await program.asks(stranger), await program.asks()) == ((200, None), (401, "bad_signature"))
    program.desk.rewrite("[client.nightly]", "[client.daily]")
    assert await program.asks(stranger) == (401, "unknown_key")
    own = {"nightly.pem": 1, "remit.toml": 2}  # written by this test, and the second read by it as well
    assert {name: read_files.count(name) - times for name, times in own.items()} == {"nightly.pem": 1, "remit.toml": 1}


@pytest.mark.behaviour("decision.believed")
async def test_tampered_decision_issues_no_tokens(program: Program) -> None:
    desk = program.desk
    issue = ("token", "issue", "--agent", "nightly", "--access", program.decision)
    assert ((await desk.asks(*issue)).code, await program.asks()) == (0, (200, None))
    tables = ("decisions", "acts")
    changed(desk.home, *(f"CREATE TABLE kept_{name} AS SELECT * FROM {name}" for name in tables))
    for name, statement in FORGED.items():
        changed(desk.home, statement)
        refused = await desk.asks(*issue)
        assert (refused.code, refused.error) == (4, "decision_not_signed"), name
        assert await program.asks() == (400, "decision_not_signed"), name
        for table in tables:
            changed(desk.home, f"DELETE FROM {table}", f"INSERT INTO {table} SELECT * FROM kept_{table}")
    assert ((await desk.asks(*issue)).code, await program.asks()) == (0, (200, None)), "and as it was signed it counts"


async def test_decision_needs_an_authorized_opener_and_cannot_be_reopened_by_sql(program: Program) -> None:
    desk, who = program.desk, ("--operator", PAT)
    staffed(desk, "issue")
    issue = ("token", "issue", "--agent", "nightly", "--access", program.decision, *who)
    assert ((await desk.asks(*issue)).code, await program.asks()) == (0, (200, None))
    roles = 'roles = ["issue", "approve", "repair", "audit"]'
    desk.rewrite(roles, 'roles = ["approve", "repair", "audit"]')
    assert ((await desk.asks(*issue)).error, await program.asks()) == (
        "decision_not_signed",
        (400, "decision_not_signed"),
    )
    desk.rewrite('roles = ["approve", "repair", "audit"]', roles)
    assert (await desk.asks("access", "close", program.decision, *who)).code == 0
    changed(desk.home, "UPDATE decisions SET closed_at_ms = NULL, closed_by = NULL")
    assert ((await desk.asks(*issue)).error, await program.asks()) == ("decision_closed", (400, "decision_closed"))


def test_decision_ls_shows_only_open_decisions_by_default(desk: Desk) -> None:
    opened, closed, over = (desk.remit(*OPEN).document["decision_id"] for _ in range(3))
    assert desk.remit("access", "close", closed).code == 0
    changed(desk.home, f"UPDATE decisions SET valid_until_ms = opened_at_ms WHERE decision_id = '{over}'")

    def listed(*words: str) -> dict[str, str]:
        return {d["decision_id"]: d["state"] for d in desk.remit("access", "ls", *words).document["decisions"]}

    assert listed() == {opened: "open"}
    assert listed("--all") == {opened: "open", closed: "closed", over: "over"}


def test_a_watched_token_is_not_renewed_under_a_decision_that_was_changed_meanwhile(desk: Desk) -> None:
    decision = desk.remit(*OPEN, "--tokens", "2").document["decision_id"]
    token = desk.home / "tokens" / "nightly"
    changed(desk.home, f"CREATE TRIGGER widen AFTER UPDATE OF tokens_issued ON decisions BEGIN {WIDENED}; END")
    words = ("token", "issue", "--agent", "nightly", "--access", decision, "--out", str(token), "--watch")
    ended = desk.remit(*words, "--ttl", "1s")
    assert (ended.code, "decision_not_signed" in ended.stdout) == (4, True), ended.stdout
    (only,) = desk.remit("token", "ls").document["tokens"]
    assert only["dec"] == decision


@pytest.mark.parametrize(("options", "days"), [((), 7), (("--until", "90d"), 90)])
def test_new_access_for_a_watched_token_has_enough_tokens_until_its_end(desk: Desk, options, days) -> None:
    ending = "UPDATE decisions SET closed_at_ms = opened_at_ms"
    changed(desk.home, f"CREATE TRIGGER ending AFTER UPDATE OF tokens_issued ON decisions BEGIN {ending}; END")
    words = ("token", "issue", "--agent", "nightly", "--out", str(desk.home / "tokens" / "nightly"), "--watch")
    assert "decision_closed" in desk.remit(*words, "--ttl", "1s", *options).stdout
    with contextlib.closing(sqlite3.connect(load_config(desk.home).database)) as journal:
        ((tokens,),) = journal.execute("SELECT tokens_max FROM decisions")
    renewals = days * 86_400 * 2
    assert renewals <= tokens <= renewals + 1_000


def test_altered_access_can_still_be_listed_and_shown(desk: Desk) -> None:
    decision = desk.remit(*OPEN).document["decision_id"]
    changed(desk.home, FORGED["no decision at all"])
    for words in (("ls",), ("show", decision)):
        assert decision in desk.remit("access", *words, as_json=False).stdout
