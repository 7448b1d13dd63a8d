"""A withdrawal touches only the systems that the publication used, with its own keys."""

from dataclasses import replace
from typing import Any

import pytest

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.mail import NOTIFY
from execution.articles.publishing.steps.monitoring import REGISTER, REGISTER_MONITORING
from execution.articles.publishing.steps.records import RECORD, RECORD_PUBLICATION
from execution.articles.publishing.steps.webhook import SEND
from execution.articles.withdrawal import params
from execution.articles.withdrawal.correction import SEND_CORRECTION, SEND_CORRECTION_WEBHOOK
from execution.articles.withdrawal.saga import ARTICLE_WITHDRAW_V1, WITHDRAWAL_APPROVAL
from execution.articles.withdrawal.steps import (
    INDEX_MONITORING,
    MARK_PUBLICATION_WITHDRAWN,
    OPEN_INCIDENT,
    PURGE_WITHDRAWN,
    UNPUBLISH,
)
from execution.catalog import Plan, PreviousVersion
from execution.core.definition import StepDefinition
from execution.core.outcomes import CannotTell, Receipt, Unprepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Ports
from execution.proposal import IntakeRefused, Proposal
from tests.execution.articles.world import LIVE, PUBLISHED, SETTINGS, World, planned, proposal

EVERYTHING = (RECORD, REGISTER, NOTIFY, SEND)
DOWN = Receipt(resource_id="41", version="v-down", data={"status": "draft", "modified_gmt": "2026-11-30T12:00:00"})


def previous(steps: tuple[str, ...] = EVERYTHING, **changed: Any) -> PreviousVersion:
    return replace(LIVE, plan=planned(proposal(notify=["team", "hook"])).params, steps=steps, **changed)


def withdrawal(before: PreviousVersion, settings: Any = SETTINGS, reason: str = "a wrong name") -> Plan:
    asked = Proposal(
        intent="withdraw_article",
        site="blog",
        object_id="article-0028",
        version=before.version,
        arguments={"publication": "cmd_1", "reason": reason},
        content=reason.encode(),
    )
    return params.plan_withdrawal(settings, asked, "", before)


def world(before: PreviousVersion | None = None) -> World:
    return World(withdrawal(before or previous()), definition=ARTICLE_WITHDRAW_V1, receipts={UNPUBLISH: DOWN})


def has(step: StepDefinition[Ports], plan: Plan) -> bool:
    return step.when(plan.params)


async def forward(at: World, step: StepDefinition[Ports]) -> None:
    await step.action.forward(at.ports, at.context(step.name))


@pytest.mark.parametrize(
    ("step", "undone"),
    [
        (MARK_PUBLICATION_WITHDRAWN, RECORD),
        (INDEX_MONITORING, REGISTER),
        (SEND_CORRECTION, NOTIFY),
        (SEND_CORRECTION_WEBHOOK, SEND),
    ],
)
def test_withdrawal_step_runs_only_if_its_publication_step_ran(step: StepDefinition[Ports], undone: str) -> None:
    rest = tuple(name for name in EVERYTHING if name != undone)
    assert has(step, withdrawal(previous()))
    assert not has(step, withdrawal(previous(rest)))


def test_steps_for_unconfigured_systems_are_omitted() -> None:
    bare = replace(
        SETTINGS,
        publications=False,
        monitoring=False,
        mail=False,
        webhooks=frozenset(),
        sites={"blog": replace(SETTINGS.sites["blog"], purge=())},
    )
    plan = withdrawal(previous(), bare)
    assert [step.name for step in ARTICLE_WITHDRAW_V1.steps if has(step, plan)] == [UNPUBLISH]


async def test_withdrawn_url_and_listing_pages_are_purged() -> None:
    at = world()
    assert [step.name for step in PURGE_WITHDRAWN if has(step, at.plan)] == ["PURGE_CLOUDFLARE_CACHE"]
    await forward(at, PURGE_WITHDRAWN[0])
    assert at.pages.calls[-1][1]["addresses"] == (LIVE.url, "https://blog.example/")


async def test_withdrawal_marks_the_existing_monitor_as_withdrawn() -> None:
    published = World(planned(), receipts={PUBLISH: PUBLISHED})
    await forward(published, REGISTER_MONITORING)
    at = world()
    await forward(at, INDEX_MONITORING)
    registered, indexed = published.watch.calls[-1][1], at.watch.calls[-1][1]
    assert indexed.key == registered.key
    assert (indexed.name, indexed.url) == ("Withdrawn: How to brew", LIVE.url)
    assert indexed.tags == ("remit", "withdrawn", "site:blog", "prod")


@pytest.mark.parametrize("generation", ["", "#abcdefghijklmnop"])
async def test_withdrawal_marks_the_original_publication_record(generation: str) -> None:
    published = World(planned(), receipts={PUBLISH: PUBLISHED}, generation=generation)
    await forward(published, RECORD_PUBLICATION)
    at = world(previous(generation=generation))
    await forward(at, MARK_PUBLICATION_WITHDRAWN)
    await forward(at, OPEN_INCIDENT)
    recorded = published.table.calls[-1][1]["record"]
    marked, opened = at.table.calls
    assert marked == ("withdraw", {"key": recorded.key})
    incident = opened[1]["incident"]
    assert (incident.publication_key, incident.reason) == (recorded.key, "a wrong name")
    assert incident.key != recorded.key


async def test_original_recipients_are_notified_without_the_withdrawal_reason() -> None:
    at = world()
    await forward(at, SEND_CORRECTION)
    (message,) = at.relay.sent
    assert message.recipients == ("Ann@example.org", "bob@example.org")
    assert message.subject == "Withdrawn: How to brew"
    assert "a wrong name" not in message.text
    await forward(at, SEND_CORRECTION_WEBHOOK)
    (event,) = at.receiver.sent
    assert (event.kind, event.at) == ("article.withdrawn", "2026-11-30T12:00:00Z")
    assert event.data == {
        "site": "blog",
        "article_id": "article-0028",
        "version": 1,
        "title": "How to brew",
        "url": LIVE.url,
    }


async def test_webhook_is_not_sent_before_the_article_is_unpublished() -> None:
    at = world()
    at.receipts.clear()
    with pytest.raises(Unprepared, match="withdrawal_missing"):
        await forward(at, SEND_CORRECTION_WEBHOOK)


@pytest.mark.parametrize(
    ("before", "code"),
    [
        (previous(live=False), "not_live"),
        (previous(command_id="cmd_9"), "not_live"),
        (previous(post_id=None), "not_live"),
        (previous(external_version=None), "not_live"),
    ],
)
def test_withdrawal_requires_a_live_article(before: PreviousVersion, code: str) -> None:
    with pytest.raises(IntakeRefused, match=code):
        withdrawal(before)


def test_reason_over_500_characters_is_rejected() -> None:
    with pytest.raises(IntakeRefused, match="too_long"):
        withdrawal(previous(), reason="x" * 501)


async def test_approval_subject_includes_target_recipients_and_purge_urls() -> None:
    at = world()
    shown = await WITHDRAWAL_APPROVAL.subject(at.ports, at.context(WITHDRAWAL_APPROVAL.name))
    assert not isinstance(shown, CannotTell)
    assert shown["recipients"] == ["Ann@example.org", "bob@example.org"]
    assert shown["webhooks"] == ["hook"]
    assert shown["purge"] == [LIVE.url, "https://blog.example/"]
    assert shown["target"]["expected_version"] == "v-live"
    assert (shown["reason"], shown["baseline"]["status"]) == ("a wrong name", "gone")


def test_pivot_and_notifications_are_never_resent_and_records_retry_by_key() -> None:
    effects = {step.name: (step.effect, step.action.repeat) for step in ARTICLE_WITHDRAW_V1.steps}
    assert effects[UNPUBLISH] == (EffectClass.PIVOT, ResendPolicy.NEVER)
    for step in (SEND_CORRECTION, SEND_CORRECTION_WEBHOOK):
        assert effects[step.name] == (EffectClass.IRREVERSIBLE, ResendPolicy.NEVER)
    for step in (OPEN_INCIDENT, MARK_PUBLICATION_WITHDRAWN, INDEX_MONITORING):
        assert effects[step.name] == (EffectClass.RETRYABLE, ResendPolicy.BY_KEY)


def test_withdrawal_and_publication_steps_have_distinct_keys() -> None:
    def keys(definition: Any) -> set[tuple[str, str]]:
        return {(step.action.system, step.action.operation) for step in definition.steps}

    assert not keys(ARTICLE_WITHDRAW_V1) & keys(SEO_ARTICLE_PUBLISH_V1)
