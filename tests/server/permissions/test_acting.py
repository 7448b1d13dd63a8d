"""Operators are identified by key, never by name alone, and their acts are signed and stored."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from execution.policy import signed_acts
from execution.store.commands.acts import OperatorAct, recent
from server.app import open_installation
from server.cli.main import run
from server.configuration.loader import load_config
from server.permissions.operators import known_operators
from tests.support.desk import OPERATOR, Desk
from tests.system.integration.world import World, proposal


def kept(desk: Desk) -> tuple[OperatorAct, ...]:
    async def read() -> tuple[OperatorAct, ...]:
        async with open_installation(load_config(desk.home)) as at:
            return await at.store.read(recent)

    return asyncio.run(read())


def test_operator_action_is_stored_with_a_signature_covering_its_fields(desk: Desk) -> None:
    assert desk.remit("freeze", "on", "--all", "--reason", "smoke", "--operator", OPERATOR).code == 0
    assert desk.remit("freeze", "off", "--all", "--operator", OPERATOR).code == 0
    off, on = kept(desk)
    assert (on.verb, on.subject, on.by, on.what) == (
        "freeze on",
        "freeze:all",
        f"operator:{OPERATOR}",
        '{"reason":"smoke"}',
    )
    assert off.act_id != on.act_id
    believed = known_operators(load_config(desk.home).settings)
    assert [signed_acts.signature_problem(act, believed) for act in (on, off)] == [None, None]
    changes = {"act_id": "act_1", "verb": "freeze off", "subject": "freeze:site:blog", "at_ms": 1, "what": "{}"}
    for name, value in changes.items():
        forged = OperatorAct(**{field: getattr(on, field) for field in OperatorAct.__slots__} | {name: value})
        assert signed_acts.signature_problem(forged, believed) == "bad_signature", name


def test_acts_lists_operator_actions_and_flags_invalid_signatures(desk: Desk) -> None:
    assert desk.remit("freeze", "on", "--all", "--reason", "smoke").code == 0
    told = desk.remit("acts")
    (act,) = told.document["acts"]
    assert (told.code, act["verb"], act["subject"], act["signature"]) == (0, "freeze on", "freeze:all", "holds")
    assert "smoke" in desk.remit("acts", as_json=False).stdout
    with closing(sqlite3.connect(desk.home / "remit.db")) as journal, journal:
        journal.execute('UPDATE acts SET what = \'{"reason":"calm"}\'')
    forged = desk.remit("acts")
    assert (forged.code, forged.document["acts"][0]["signature"]) == (1, "bad_signature")


def test_repeated_freeze_reports_the_original_operator_and_reason(desk: Desk) -> None:
    assert desk.remit("freeze", "on", "--all", "--reason", "smoke").code == 0
    again = desk.remit("freeze", "on", "--all", "--reason", "fire", as_json=False)
    assert f"`remit freeze off --home {desk.home}`. This was already set at " in again.stdout
    assert f"by operator:{OPERATOR}: smoke." in again.stdout
    assert "fire" in desk.remit("acts", as_json=False).stdout


async def test_cli_output_shows_the_freezes_and_holds_blocking_a_command(world: World, office: Desk) -> None:
    command_id = await world.until_approval(proposal())
    for scope in (("--all",), ("--scope", "site:blog"), ("--scope", "site:shop")):
        assert (await office.asks("freeze", "on", *scope)).code == 0
    for asked in (("ls",), ("why", command_id), ("status", command_id), ("approve", command_id, "--show")):
        told = (await office.asks(*asked, as_json=False)).stdout
        assert "Everything is frozen since" in told, asked
        assert f"run `remit freeze off --scope site:blog --home {office.home}`" in told, asked
        assert ("site:shop" in told) == (asked == ("ls",)), "only what stops it"
    assert "a freeze is stopping writes" in (await office.asks("doctor", "--offline", as_json=False)).stdout
    still = await office.asks("freeze", "off", as_json=False)
    assert still.stdout.startswith("Lifted the freeze on everything.\nSite blog is frozen since")
    assert (await office.asks("freeze", "off")).document["still"] == ["freeze:site:blog", "freeze:site:shop"]
    assert (await office.asks("hold", command_id)).code == 0
    assert (
        f"`remit resume {command_id} --home {office.home}`"
        in (await office.asks("why", command_id, as_json=False)).stdout
    )


def test_decision_records_its_evidence_and_token_records_its_limits(desk: Desk) -> None:
    why = ("--evidence", "ticket 7", "--evidence", "minutes of Monday")
    decision_id = desk.remit("access", "open", "--agent", "writer", *why).document["decision_id"]
    assert desk.remit("access", "show", decision_id).document["evidence"] == ["ticket 7", "minutes of Monday"]
    (act,) = desk.remit("acts").document["acts"]
    assert act["what"]["evidence"] == ["ticket 7", "minutes of Monday"]
    issue = ("token", "issue", "--agent", "writer", "--access", decision_id, "--out", str(desk.home / "tokens" / "w"))
    assert desk.remit(*issue, "--bytes", "1000", "--effects", "2h").code == 0
    token = desk.remit("token", "inspect", str(desk.home / "tokens" / "w")).document
    detail = token["details"][0]
    assert detail["limits"]["max_bytes"] == 1000
    assert 7_100 < detail["constraints"]["effect_not_after"] - token["expires"] + 900 <= 7_200
    assert desk.remit(*issue, "--effects", "8d").error == "usage"


@pytest.mark.behaviour("decision.signed")
def test_doctor_reports_a_decision_that_does_not_match_its_signature(desk: Desk) -> None:
    def said() -> tuple[str, str]:
        symptoms = {s["code"]: s["detail"] for s in desk.remit("doctor", "--offline").document["symptoms"]}
        return next((code, symptoms[code]) for code in ("decisions_signed", "decision_not_signed") if code in symptoms)

    decision_id = desk.remit("access", "open", "--agent", "writer", "--article", "one").document["decision_id"]
    assert desk.remit("token", "issue", "--agent", "reader", "--article", "two").code == 0, "it opens its own"
    token, opened, first = desk.remit("acts").document["acts"]
    assert (first["act_id"], first["what"]["resources"]) == (decision_id, ["command/by-agent/writer", "site/blog/one"])
    assert (token["what"]["decision"], token["what"]["resources"]) == (opened["act_id"], ["site/blog/two"])
    assert said() == ("decisions_signed", "2 open")
    forged = (
        "UPDATE decisions SET resources = replace(resources, 'site/blog/one', 'site/blog/*')",
        "UPDATE decisions SET opened_by = 'operator:pat'",
        "DELETE FROM acts WHERE verb = 'decision open'",
    )
    named = (
        f"1 open decisions have no valid operator signature: {decision_id}",
        "2 open decisions",
        "2 open decisions",
    )
    for statement, detail in zip(forged, named, strict=True):
        with closing(sqlite3.connect(desk.home / "remit.db")) as journal, journal:
            journal.execute(statement)
        code, told = said()
        assert (code, told.startswith(detail)) == ("decision_not_signed", True), told
    assert desk.remit("access", "close", decision_id).code == 0
    shown = desk.remit("access", "show", decision_id).document
    assert (shown["open"], shown["closed_by"]) == (False, f"operator:{OPERATOR}")
    assert len(shown["policy_hash"]) == 64


@pytest.mark.behaviour("restriction.signed-end")
def test_doctor_reports_a_freeze_removed_without_a_signed_action(desk: Desk) -> None:
    def said() -> str | None:
        symptoms = desk.remit("doctor", "--offline").document["symptoms"]
        return next((s["detail"] for s in symptoms if s["code"] == "ended_by_nobody"), None)

    assert desk.remit("freeze", "on", "--all").code == 0
    with closing(sqlite3.connect(desk.home / "remit.db")) as journal, journal:
        journal.execute("DELETE FROM restrictions")
    assert "freeze:all" in (said() or "")
    assert desk.remit("freeze", "off", "--all").code == 0
    assert said() is None


def test_freeze_can_be_lifted_after_the_clock_is_set_back(desk: Desk) -> None:
    assert desk.remit("freeze", "on", "--all").code == 0
    with closing(sqlite3.connect(desk.home / "remit.db")) as journal, journal:
        journal.execute("UPDATE acts SET at_ms = at_ms + 3600000")
    assert desk.remit("freeze", "off", "--all").document["fresh"]
    first, second = kept(desk)
    assert (first.verb, first.at_ms - second.at_ms) == ("freeze off", 1)


def test_new_operator_key_is_accepted_once_added_to_the_configuration(
    desk: Desk, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = ("token", "issue", "--agent", "writer", "--approvals", "2", "--out", str(tmp_path / "token"))
    assert desk.remit(*pair).error == "too_few_approvers"
    key = tmp_path / "ben.pem"
    assert run(["keys", "operator", "ben", "--out", str(key)]) == 0
    with (desk.home / "remit.toml").open("a") as settings:
        settings.write(f"\n{capsys.readouterr().out}")
    assert desk.remit(*pair).code == 0, "the only key that lies in this home says who acts"
    assert desk.remit("freeze", "on", "--all", "--operator", str(key)).error == "role_missing"
    assert {act.by for act in kept(desk)} == {f"operator:{OPERATOR}"}
    assert run(["keys", "operator", "ben", "--out", str(key)]) != 0, "no key is written over"
