"""Every command enforces operator roles."""

from pathlib import Path

import pytest

from capabilities.keys import save_private_key
from execution.bus.memory import MemoryBus
from execution.ports import Ports
from server.app import open_installation
from server.configuration.loader import load_config
from server.configuration.roles import ROLES, OperatorRole, OperatorVerb, verbs_of
from server.gateway.gateway import proposer_of
from server.permissions.operators import approvers_of
from tests.support.administration import PAT, staffed
from tests.support.desk import OPERATOR, Desk
from tests.support.operators import key_of
from tests.system.integration.world import NoArtifacts, World, proposal

ALL = "issue", "approve", "repair", "audit"

WORDS: dict[OperatorVerb, tuple[str, ...]] = {
    OperatorVerb.TOKEN_ISSUE: ("token", "issue", "--agent", "writer"),
    OperatorVerb.DECISION_OPEN: ("access", "open", "--agent", "writer"),
    OperatorVerb.DECISION_CLOSE: ("access", "close", "dec_1"),
    OperatorVerb.KEYS_ROTATE: ("keys", "rotate"),
    OperatorVerb.KEYS_RETIRE: ("keys", "retire", "acme-cap-2026-11-a"),
    OperatorVerb.REAUTHORIZE: ("reauthorize", "cmd_1"),
    OperatorVerb.REVOKE: ("revoke", "agent", "writer"),
    OperatorVerb.REINSTATE: ("reinstate", "agent", "writer"),
    OperatorVerb.UNAPPROVE: ("unapprove", "cmd_1"),
    OperatorVerb.REJECT: ("reject", "cmd_1"),
    OperatorVerb.RULE_ADD: ("rule", "add", "small", "--intent", "refund", "--count", "1"),
    OperatorVerb.RULE_REVOKE: ("rule", "revoke", "small"),
    OperatorVerb.CANCEL: ("cancel", "cmd_1"),
    OperatorVerb.HOLD: ("hold", "cmd_1"),
    OperatorVerb.RESUME: ("resume", "cmd_1"),
    OperatorVerb.FREEZE_ON: ("freeze", "on", "--all"),
    OperatorVerb.FREEZE_OFF: ("freeze", "off", "--all"),
    OperatorVerb.WITHDRAW: ("withdraw", "cmd_1"),
    OperatorVerb.REPEAT: ("repeat", "cmd_1"),
    OperatorVerb.UNDO: ("undo", "cmd_1"),
    OperatorVerb.REVIEW_TAKE: ("review", "take", "rev_1"),
    OperatorVerb.REVIEW_ASSIGN: ("review", "assign", "rev_1", OPERATOR),
    OperatorVerb.REVIEW_RULE: ("review", "rule", "rev_1", "present"),
    OperatorVerb.INBOX_ADD: ("reports", "add", "there", "--about", "cmd_1"),
    OperatorVerb.ARTIFACT_PUT: ("artifact", "put", "remit.toml"),
    OperatorVerb.ARTIFACT_ERASE: ("artifact", "erase", f"artifact://sha256/{'0' * 64}", "--yes"),
    OperatorVerb.GIVE: ("give", "remit.toml"),
    OperatorVerb.ARCHIVE: ("archive", "--older-than", "180d"),
    OperatorVerb.AUDIT: ("audit", "--open-reviews"),
    OperatorVerb.CHECKPOINT: ("checkpoint", "--restart"),
    OperatorVerb.CLOCK: ("clock", "--trust"),
    OperatorVerb.CONFIRM_MOVE: ("confirm-move",),
}


def test_every_operator_command_has_a_role_and_a_test_case() -> None:
    assert set(ROLES) == set(OperatorVerb)
    assert set(WORDS) == set(OperatorVerb) - {
        OperatorVerb.APPROVE,
        OperatorVerb.PEOPLE_CHANGE,
        OperatorVerb.TOKEN_REVOKE,  # only in the actions that earlier releases signed
    }  # see test_administration


@pytest.mark.behaviour("operator.roles")
def test_operator_commands_are_refused_without_the_required_role(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(desk.home)
    for verb, words in WORDS.items():
        before = desk.settings.read_text()
        staffed(desk, *(role for role in ALL if verb not in verbs_of([OperatorRole(role)])))
        done = desk.remit(*words, "--operator", PAT)
        assert (verb, done.error, done.code) == (verb, "role_missing", 4)
        assert str(ROLES[verb]) in done.document["error"]["message"]
        desk.settings.write_text(before)
    assert desk.remit("freeze", "ls").document["restrictions"] == []
    assert desk.remit("access", "ls").document["decisions"] == []


async def test_approval_requires_the_approve_role(world: World, office: Desk) -> None:
    staffed(office, "issue", "repair", "audit")
    command_id = await world.until_approval()
    shown = (await office.asks("approve", command_id, "--show")).document
    yes = ("approve", command_id, "--hash", shown["content_hash"], "--operator-key")
    path = office.home / "operators" / f"{PAT}.pem"
    refused = await office.asks(*yes, str(path))
    assert (refused.error, refused.code) == ("role_missing", 4)
    assert OPERATOR in refused.document["error"]["fix"]
    assert (await world.view(command_id)).approval.state == "PENDING"
    assert (await office.asks(*yes, str(office.home / "operators" / f"{OPERATOR}.pem"))).code == 0
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("threat.50")
@pytest.mark.behaviour("incident.67")
async def test_borrowed_key_or_alias_of_the_proposer_cannot_approve(world: World, office: Desk) -> None:
    staffed(office, *ALL, aliases=("writer",))
    command_id = await world.until_approval()
    shown = (await office.asks("approve", command_id, "--show")).document
    yes = ("approve", command_id, "--hash", shown["content_hash"], "--operator-key")
    aliased, borrowed = office.home / f"{PAT}.pem", office.home / f"{OPERATOR}.pem"
    save_private_key(key_of(PAT), aliased)
    save_private_key(key_of(PAT), borrowed)
    assert (await office.asks(*yes, str(aliased))).error == "proposer_cannot_approve"
    assert (await office.asks(*yes, str(borrowed))).error == "bad_signature"
    assert (await world.view(command_id)).approval.state == "PENDING"


@pytest.mark.behaviour("threat.50")
def test_high_risk_decision_requires_another_approver(desk: Desk) -> None:
    high = ("access", "open", "--agent", "writer", "--risk", "high", "--operator", OPERATOR)
    assert (desk.remit(*high).error, desk.remit("access", "ls").document["decisions"]) == ("nobody_else_approves", [])
    assert desk.remit(*high[:-4], "--risk", "none").error == "usage"
    staffed(desk, "approve")
    decision_id = desk.remit(*high).document["decision_id"]
    assert desk.remit("access", "show", decision_id).document["risk_class"] == "high"


@pytest.mark.behaviour("policy.risk")
def test_high_risk_policy_requires_another_approver_for_a_low_risk_decision(desk: Desk) -> None:
    staffed(desk, "issue")
    desk.settings.write_text(f'{desk.settings.read_text()}\n[policy]\npublish = "high"\n')
    opening = ("access", "open", "--agent", "writer", "--risk", "low", "--operator")
    assert desk.remit(*opening, OPERATOR).error == "nobody_else_approves"
    assert desk.remit(*opening, PAT).document["decision_id"]


@pytest.mark.behaviour("approval.two-people")
def test_token_cannot_require_more_approvals_than_there_are_approvers(desk: Desk) -> None:
    issue = ("token", "issue", "--agent", "writer", "--operator", OPERATOR, "--approvals")
    assert (desk.remit(*issue, "2").error, desk.remit("access", "ls").document["decisions"]) == (
        "too_few_approvers",
        [],
    )
    staffed(desk, "approve")
    assert desk.remit(*issue, "2").code == 0
    assert desk.remit(*issue, "3").error == "too_few_approvers"
    desk.rewrite("aliases = []", f'aliases = ["{OPERATOR}"]')
    assert desk.remit(*issue, "2").error == "too_few_approvers", "two names of one person"


async def proposed_with(world: World, desk: Desk, *words: str, article: str) -> str:
    """The id of a command that waits for its approval, proposed with a token that was just issued."""
    issued = (await desk.asks("token", "issue", "--agent", "writer", *words)).document
    async with open_installation(load_config(desk.home)) as at:
        capability = at.verifier().verify(issued["token"], at.clock.now_ms() // 1000)
    return await world.until_approval(proposal(article=article), proposer_of(capability, capability.claims.details[0]))


@pytest.mark.behaviour("threat.50")
@pytest.mark.behaviour("law.four-eyes")
async def test_decision_opener_and_token_issuer_cannot_approve_at_high_risk(world: World, office: Desk) -> None:
    staffed(office, *ALL)
    high = ("access", "open", "--agent", "writer", "--risk", "high", "--operator", OPERATOR)
    decision_id = (await office.asks(*high)).document["decision_id"]
    under = ("--access", decision_id, "--operator")
    assert (await office.asks("token", "issue", "--agent", "writer", *under, PAT)).error == "nobody_else_approves"
    staffed(office, *ALL, name="sam")

    async def approves(name: str, command_id: str) -> str:
        shown = (await office.asks("approve", command_id, "--show")).document
        key = office.home / "operators" / f"{name}.pem"
        done = await office.asks("approve", command_id, "--hash", shown["content_hash"], "--operator-key", str(key))
        return "approved" if done.code == 0 else str(done.error)

    command_id = await proposed_with(world, office, *under, PAT, article="article-1")
    staffed(office, *ALL, name="ann", aliases=("Pat",))
    tried = [await approves(name, command_id) for name in (OPERATOR, PAT, "ann", "sam")]
    assert tried == [*["proposer_cannot_approve"] * 3, "approved"]
    await world.settle(command_id)
    assert (await office.asks("repeat", command_id, "--operator", "sam")).error == "nobody_else_approves"
    assert (await office.asks("acts")).code == 0, "each token is signed for"


def test_approvers_need_the_approve_role_and_a_valid_key(desk: Desk) -> None:
    staffed(desk, *ALL, aliases=("robot",))
    known = approvers_of(load_config(desk.home).settings)
    assert set(known) == {f"operator:{OPERATOR}", f"operator:{PAT}"}
    assert known[f"operator:{PAT}"].aliases == ("robot",)
    desk.rewrite(f'[operator.{PAT}]\nkey = "ed25519:', f'[operator.{PAT}]\nkey = "ed25519:x')
    assert set(approvers_of(load_config(desk.home).settings)) == {f"operator:{OPERATOR}"}
    desk.rewrite('roles = ["issue", "approve", "repair", "audit"]\n\n[site.blog]', 'roles = ["audit"]\n\n[site.blog]')
    assert approvers_of(load_config(desk.home).settings) == {}


async def test_running_worker_reloads_operators_from_the_configuration(desk: Desk) -> None:
    async with open_installation(load_config(desk.home)) as at:
        env = at.worker(Ports(artifacts=NoArtifacts()), MemoryBus()).env
        assert set(env.operators) == set(env.approvers) == {f"operator:{OPERATOR}"}
        staffed(desk, "approve")
        both = {f"operator:{OPERATOR}", f"operator:{PAT}"}
        assert set(env.operators) == set(env.approvers) == both
        desk.rewrite(f"[operator.{OPERATOR}]", f"[operator.{OPERATOR}")
        assert set(env.approvers) == both, "what cannot be read changes nothing"
        desk.rewrite(f"[operator.{OPERATOR}", "[operator.sam]")
        assert set(env.approvers) == {"operator:sam", f"operator:{PAT}"}


def test_unknown_role_is_a_configuration_error(desk: Desk) -> None:
    staffed(desk, "approve", "everything")
    done = desk.remit("ls")
    assert (done.error, done.code) == ("config_invalid", 1)
    assert "roles" in done.document["error"]["message"]
    assert {role.value for role in OperatorRole} == {*ALL, "use"}


@pytest.mark.behaviour("threat.37")
@pytest.mark.behaviour("operator.proven")
def test_operator_commands_are_refused_without_the_operator_key(
    desk: Desk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = desk.home / "operators" / f"{OPERATOR}.pem"
    elsewhere, strange = tmp_path / "my-key", tmp_path / "strange.pem"
    own.rename(elsewhere)
    save_private_key(key_of("mallory"), strange)
    monkeypatch.chdir(desk.home)
    for verb, words in WORDS.items():
        for named in ((), ("--operator", OPERATOR)):
            done = desk.remit(*words, *named)
            assert (verb, done.error, done.code) == (verb, "operator_key_needed", 4)
        done = desk.remit(*words, "--operator", str(strange))
        assert (verb, done.error, done.code) == (verb, "operator_key_differs", 4)
    monkeypatch.setenv("REMIT_OPERATOR_KEY", str(strange))
    assert desk.remit("freeze", "on", "--all", "--operator", OPERATOR).error == "operator_key_differs"
    assert desk.remit("freeze", "ls").document["restrictions"] == []
    monkeypatch.setenv("REMIT_OPERATOR_KEY", str(elsewhere))
    assert desk.remit("freeze", "on", "--all").code == 0
    monkeypatch.delenv("REMIT_OPERATOR_KEY")
    assert desk.remit("freeze", "off", "--all", "--operator", str(elsewhere)).code == 0
    elsewhere.chmod(0o644)
    assert desk.remit("freeze", "on", "--all", "--operator", str(elsewhere)).error == "open_permissions"
