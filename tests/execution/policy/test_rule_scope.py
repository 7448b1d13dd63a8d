"""A rule covers only what its terms say. Each case differs from a covered request in one respect."""

from dataclasses import replace

import pytest

from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.changes import ChangeList
from execution.core.calls.requests import SAME_VALUES_AS
from execution.core.events import canonical
from execution.policy.approval_rules import ADD, SHORT_RULE_S, RuleTerms, parse_rules
from execution.policy.draft_rules import draft_mismatch
from execution.policy.rule_facts import FactLimit, fact_mismatch
from execution.policy.rule_folders import is_folder, is_under
from tests.execution.core.rows import row, saga
from tests.support.engine.variants import check_result, with_params, with_plan, with_root
from tests.support.operators import Known, acting

TERMS = RuleTerms(
    name="small",
    installation="test",
    tenant="acme",
    definition=1,
    places={"blog": "policy"},
    agents=["agent:writer"],
    where={},
    amount=None,
    each=None,
    total=None,
    count=9,
    period_s=60,
    until_ms=SHORT_RULE_S * 1000,
    reason="",
)
CALL = with_params(
    saga(command_type="SHOP.REFUND", object_kind="shop"), four_eyes=False, plan={"intent": "shop.refund"}
)
DRAFT = with_params(
    saga(command_type="SEO_ARTICLE_PUBLISH"),
    plan={
        "status": "draft",
        "mode": "first",
        **dict.fromkeys(["publish_at", "post_id", "recipients", "webhook", "tags"]),
    },
)


def rule(subject="shop.refund", **terms):
    (parsed,) = parse_rules(acting("olivia", ADD, 0)(subject, **replace(TERMS, **terms).signed()))
    return parsed


def mismatch(of_rule, command=CALL):
    return of_rule.out_of_scope_reason(command, {"policy_hash": "policy", "arguments": {"payee": "DE"}}, Known())


@pytest.mark.parametrize(
    ("other", "cause"),
    [
        (rule("shop.delete"), "this place"),
        (rule("shop", tools={"delete": {}}), "this place"),
        (rule("crm", tools={"refund": {}}), "this place"),
        (rule(tenant="other"), "this place"),
        (rule(places={"us": "policy"}), "this place"),
        (rule(agents=["agent:billing"]), "this agent"),
        (rule(definition=2), "changed"),
        (rule(where={"currency": ["null"]}), "currency"),
        (rule(where={"payee.D": ["DE"]}), "payee.D"),
        (rule(free=["amount"]), "these arguments"),
    ],
)
def test_a_rule_with_other_terms_does_not_cover_the_call(other, cause):
    assert mismatch(rule()) is mismatch(rule("shop", tools={"refund": {}})) is None
    assert cause in mismatch(other)


def test_only_a_rule_for_drafts_covers_an_article():
    assert "articles" in mismatch(rule(), with_root(CALL, object_kind="article"))


def test_a_rule_that_was_copied_from_another_installation_is_not_signed():
    assert rule().is_signed(Known(), "test")
    assert not rule().is_signed(Known(), "production")


def test_a_short_rule_names_the_agent_and_lasts_at_most_an_hour():
    assert rule().is_short_for("agent:writer")
    assert not rule(agents=[]).is_short_for("agent:writer")
    assert not rule(until_ms=TERMS.until_ms + 1).is_short_for("agent:writer")


def draft_after(step, data, **columns):
    receipt = canonical(check_result(others=data))
    return replace(DRAFT, members=(row("cmd_1", 1, command_type=step, receipt=receipt, **columns),))


@pytest.mark.parametrize(
    ("other", "cause"),
    [
        (with_plan(DRAFT, status="publish"), "only drafts"),
        (with_root(DRAFT, command_type="ARTICLE_WITHDRAW"), "only drafts"),
        (with_plan(DRAFT, publish_at="2030-01-01T00:00:00Z"), "only drafts"),
        (draft_after("CHECK_FIELDS", {"site_fields": '{"status": "publish"}'}), "only drafts"),
        (with_plan(DRAFT, mode="update"), "existing post"),
        (with_plan(DRAFT, post_id="7"), "existing post"),
        (with_plan(DRAFT, edit={"title": "New"}), "existing post"),
        (draft_after("FIND_EXISTING_POST", {}), "existing post"),
        (draft_after("PUBLISH_WORDPRESS_POST", {}, expected_version="2"), "existing post"),
        (with_plan(DRAFT, recipients=["team@remit.invalid"]), "notifications"),
        (with_plan(DRAFT, webhook=True), "notifications"),
        (with_plan(DRAFT, pictures=[{"slot": "COVER", "uploads": True}]), "picture"),
        (with_plan(DRAFT, tags=["jam"]), "tag"),
        (with_plan(DRAFT, create_categories=True), "category"),
    ],
)
def test_a_rule_for_drafts_covers_nothing_that_others_would_see(other, cause):
    assert draft_mismatch(DRAFT) is None
    assert cause in draft_mismatch(other)


def previewed(facts_json="{}", **preview):
    return {"facts": {"PREVIEW": check_result(facts_json=facts_json, changes_json=ChangeList().to_json(), **preview)}}


@pytest.mark.parametrize("doubt", [{"warning": "Triggers run."}, {"is_cut_off": True}, {"is_unseen": True}])
def test_a_preview_with_a_doubt_needs_a_person(doubt):
    assert why_no_rule_approves("shop.sql", previewed()) is None
    assert why_no_rule_approves("shop.sql", previewed(**doubt))


@pytest.mark.parametrize("subject", [{}, previewed("{")])
def test_a_rule_on_facts_covers_no_call_without_readable_facts(subject):
    limits = [FactLimit(name="rows", is_free=True)]
    assert fact_mismatch(limits, previewed()) is None
    assert "valid facts" in fact_mismatch(limits, subject)


def test_nothing_is_under_a_malformed_folder():
    assert not is_folder("notes/..")
    assert not is_folder("relative/notes")
    assert not is_under([], "/notes")
    assert not is_under("/notes/a.md", "notes/..")


def test_a_repeat_and_the_same_values_under_a_new_request_id_each_need_their_own_term():
    repeat = with_root(CALL, repeat_of="cmd_earlier")
    assert mismatch(rule(repeats=True), repeat) is None
    assert "--repeats" in mismatch(rule(request_ids=True), repeat)
    same_values = {"policy_hash": "policy", SAME_VALUES_AS: "cmd_earlier"}
    assert rule(request_ids=True).out_of_scope_reason(CALL, same_values, Known()) is None
    assert "--request-ids" in rule(repeats=True).out_of_scope_reason(CALL, same_values, Known())


def test_only_a_rule_for_plans_signs_that_term():
    assert "plans" not in TERMS.signed()
    assert rule(plans=True).terms.plans
    assert rule("shop", tools={"refund": {}}, plans=True).terms_for("shop.refund").plans
