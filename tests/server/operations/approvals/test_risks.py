"""Every kind of risk reaches every way to approve, in every form that a change can have.

Each example is put into the request of one real, waiting command, which the real pages and lists then show.
"""

import io
import json
from dataclasses import replace

import pytest
from rich.console import Console

from execution.catalog import UndoOutlook
from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.risk_kinds import NOT_IN_STEPS, ByRule, Lists, Refusal, RiskKind
from execution.core.command import receipt_json
from execution.core.outcomes import Receipt
from execution.core.plans.step_baselines import StepFinding
from execution.plans.preview import Preview
from execution.policy.draft_rules import draft_needs_person
from execution.views.plans.groups import _with_preview
from server.app import open_installation
from server.cli.approvals import bulk
from server.cli.approvals.view import render_approval
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from server.operations.approvals.plan_screen import PlanApprovalScreen
from tests.server.console.visitor import text
from tests.server.operations.approvals.risk_examples import (
    ALONE,
    EXAMPLES,
    FORMS,
    IN_PLAN,
    UNDO,
    UNDO_IN_PLAN,
    ArticleExample,
    CallExample,
    with_step,
)
from tests.server.operations.people.conftest import rename, running_team
from tests.support.connectors import call
from tests.support.engine.proposals import flood
from tests.system.integration.world import decided

NEVER_BY_RULE = {
    *("stale_held", "possible_loss", "warning", "placeholder", "cut_off", "provisional", "irreversible"),
    *("undeclared", "blind", "lasting_harm", "corrected", "visibility_change", "site_drops", "search"),
    *("altered_read", "unlisted_recipient"),
}
OFFERED_WARNINGS = {
    *("undo_doubt", "irreversible", "declared_final", "caution", "blind", "lasting_harm", "cut_off", "exception"),
    *("text_note", "server_restarted", "altered_read", "later_failure"),
}


def test_every_kind_has_an_example():
    assert set(EXAMPLES) == set(RiskKind)


def test_no_declaration_is_loosened_by_accident():
    assert {kind for kind in RiskKind if isinstance(kind.by_rule, Refusal)} >= NEVER_BY_RULE
    assert {kind for kind in RiskKind if kind.offered_in and kind.gravity.is_warning} == OFFERED_WARNINGS
    assert RiskKind.REMOVED_HTML.offered_in == RiskKind.FINAL_STEP.offered_in == Lists.NONE


def printed(parts):
    out = io.StringIO()
    console = Console(file=out, width=400, no_color=True, highlight=False)
    for part in parts:
        console.print(part)
    return out.getvalue()


class Entrances:
    """Shows one waiting command, after `change` has been applied to its screen."""

    def __init__(self, at, visitor, monkeypatch):
        self.at = at
        self.visitor = visitor
        self.change = lambda screen: screen
        one, each = approvals.with_recent_calls, approvals.each_with_recent_calls
        monkeypatch.setattr(approvals, "with_recent_calls", lambda *given: self.change(one(*given)))
        monkeypatch.setattr(approvals, "each_with_recent_calls", lambda *given: list(map(self.change, each(*given))))

    async def faults(self, command_id, kind, example):
        """Return how the entrances differ from the kind's declaration."""
        item = await bulk._load_item(self.at, command_id)
        screen = item.shown
        inbox = await self.visitor.get("/")
        is_offered = {Lists.INBOX: f'name="approve-{command_id}"' in inbox.text, Lists.TERMINAL: item.apart is None}
        shown = {
            "page": text(await self.visitor.get(f"/approvals/{command_id}")),
            "terminal": printed(render_approval(screen, whole=False, now_ms=0)),
        }
        if is_offered[Lists.INBOX]:
            shown["inbox"] = text(inbox)
        if is_offered[Lists.TERMINAL]:
            shown["many"] = printed(bulk._render_items([item.document()]))

        faults = []
        if kind not in [each["kind"] for each in json.loads(json.dumps(screen.document()))["risks"]]:
            faults.append("the request does not have it")
        for name, output in shown.items():
            if example.says_in.get(name, example.says).lower() not in output.lower():
                faults.append(f"{name} does not show it")
        for listing, offers in is_offered.items():
            if offers != (listing in kind.offered_in and not isinstance(screen, PlanApprovalScreen)):
                faults.append(f"{listing.name} {'offers' if offers else 'excludes'} it")
        return faults

    async def screen(self, command_id):
        return await approvals.load_pending_approval(self.at, command_id)


def faults_of_rule(kind, reason):
    expected = kind.by_rule.reason if isinstance(kind.by_rule, Refusal) else None
    return [] if reason == expected or kind.by_rule is ByRule.DECIDED_APART else [f"a rule says: {reason}"]


def results_of(example):
    return {"PREVIEW": receipt_json(Receipt(resource_id="preview", data=example.result))} if example.result else {}


def as_single_call(example, screen, undone_id):
    # An intent of its own, because the masks in a wrapped tool's arguments are refused before any approval.
    root = replace(screen.saga.root, command_type="JAM", **example.root)
    if example.follows_unknown_outcome:
        (earlier,) = screen.recent
        unknown = replace(earlier.answers, executed="unknown")
        screen = replace(screen, recent=(replace(earlier, done=False, state="OUTCOME_UNKNOWN", answers=unknown),))
    if undone_id:
        params = json.loads(root.params)
        root = replace(root, params=json.dumps(params | {"plan": params["plan"] | {"undoes": undone_id}}))
    return replace(
        screen,
        saga=replace(screen.saga, root=root),
        subject=screen.subject | {"facts": results_of(example), "arguments": {"sort": "plum", **example.arguments}},
        undeclared=example.undeclared,
        undo_outlook=UndoOutlook(kind=example.outlook[0], note=example.outlook[1]),
        **example.screen,
    )


def as_plan(example, screen, undone_id):
    undo, note = example.outlook
    preview = Preview(results=results_of(example), warnings=example.notices, undeclared=example.undeclared)
    first, last = (replace(each, undoes=undone_id) for each in screen.group.calls)
    first = replace(first, intent="jam", arguments={"sort": "plum", **example.arguments}, undo=undo, **example.in_plan)
    first = _with_preview(first, replace(preview, undo=undo, undo_note=note))
    return replace(screen, group=replace(screen.group, calls=(first, last)), **example.screen)


@pytest.fixture
async def team(tmp_path):
    async with running_team(tmp_path) as running:
        yield running


async def test_the_risks_of_calls_reach_every_entrance_in_every_form(team, monkeypatch):
    agent = await team.agent("ann.codex")
    entrances = Entrances(team.at, await team.console("ben"), monkeypatch)
    monkeypatch.setattr("server.console.pages.recheck_diff", no_comparison)
    done = await agent.propose("shop_sql", rename("done", 3))
    await team.approve("ben", done)
    await agent.ended(done)
    faults = {}
    for forms, build in (((ALONE, UNDO), as_single_call), ((IN_PLAN, UNDO_IN_PLAN), as_plan)):
        if build is as_plan:
            waiting = await agent.plan(call("shop_sql", **rename("x", 1)), call("shop_sql", **rename("y", 2)))
        else:
            waiting = await agent.propose("shop_sql", rename("x"))
        assert waiting.get("state") == "AWAITING_APPROVAL", waiting
        command_id = waiting["command_id"]
        for kind, example in EXAMPLES.items():
            for form in set(forms).intersection(example.forms if isinstance(example, CallExample) else ()):
                undone_id = done["command_id"] if form in (UNDO, UNDO_IN_PLAN) else None
                entrances.change = lambda screen, e=example, b=build, u=undone_id: b(e, screen, u)
                faults[kind, form] = await entrances.faults(command_id, kind, example)
                if form == ALONE:  # no rule covers a plan or an undo
                    screen = await entrances.screen(command_id)
                    faults[kind, form] += faults_of_rule(
                        kind, why_no_rule_approves("JAM", screen.subject, screen.undeclared)
                    )
        entrances.change = lambda screen: screen
        await team.run("cancel", command_id, "--operator", "olivia")
        await agent.ended(waiting)  # the plan repeats this call, so a worker must have cancelled it
    assert {form for _, form in faults} == set(FORMS)
    assert {case: found for case, found in faults.items() if found} == {}


async def no_comparison(*_, **__):
    """The examples have other diffs than the real command."""


def as_article(example, screen):
    subject = {**screen.subject, **example.subject}
    subject["target"] = screen.subject["target"] | example.subject.get("target", {})
    return replace(screen, subject=subject, live=example.live and example.live(subject), **example.screen)


async def test_the_risks_of_articles_and_their_steps_reach_every_entrance(world, office, olivia, monkeypatch):
    decision = await decided(world, risk_class="low")
    (command_id,) = await flood(world, 1, decision_id=decision.decision_id)
    faults = {}
    async with open_installation(load_config(office.home)) as at:
        entrances = Entrances(replace(at, clock=world.clock), olivia, monkeypatch)
        assert (await entrances.screen(command_id)).risks() == []
        for kind, example in EXAMPLES.items():
            if isinstance(example, ArticleExample):
                entrances.change = lambda screen, example=example: as_article(example, screen)
                screen = await entrances.screen(command_id)
                faults[kind] = await entrances.faults(command_id, kind, example)
                faults[kind] += faults_of_rule(kind, draft_needs_person(screen.saga, screen.subject))
    assert {kind: found for kind, found in faults.items() if found} == {}


def in_step(example):
    """Return an article with a step whose check has the example's result."""
    finding = StepFinding(intent="JAM", arguments=example.arguments, data=example.result, replacements=None)
    return ArticleExample(subject=with_step(risks=[[risk.kind, risk.text] for risk in finding.risks()]))


async def test_an_article_has_the_warnings_of_its_steps_checks(world, office, olivia, monkeypatch):
    decision = await decided(world, risk_class="low")
    (command_id,) = await flood(world, 1, decision_id=decision.decision_id)
    faults = {}
    async with open_installation(load_config(office.home)) as at:
        entrances = Entrances(replace(at, clock=world.clock), olivia, monkeypatch)
        for kind, example in EXAMPLES.items():
            if not isinstance(example, CallExample) or ALONE not in example.forms:
                continue
            article = in_step(example)
            entrances.change = lambda screen, article=article: as_article(article, screen)
            if kind in [risk.kind for risk in (await entrances.screen(command_id)).risks()]:
                faults[kind] = await entrances.faults(command_id, kind, example)
    # The others are the article's own, or follow from the history of a command, which a step does not have yet.
    not_from_checks = {"invisible", "lookalike", "repeat", "same_values", "earlier_unknown", "other"}
    not_from_checks.add("server_restarted")
    of_calls = {kind for kind, each in EXAMPLES.items() if isinstance(each, CallExample) and ALONE in each.forms}
    assert set(faults) == {kind for kind in of_calls if kind.gravity.is_warning} - NOT_IN_STEPS - not_from_checks
    assert {kind: found for kind, found in faults.items() if found} == {}
