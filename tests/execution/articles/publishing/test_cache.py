"""Cache purges: URLs, batching and verification."""

from dataclasses import replace
from typing import Any

import pytest

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.cache_purge import PURGE_STEPS
from execution.articles.purge_urls import (
    BATCHES_MAX,
    fill_url_templates,
    is_purge_entry,
    live_url,
    max_batch_count,
    planned_purge_entries,
)
from execution.articles.settings import SiteRules
from execution.core.definition import StepDefinition
from execution.core.outcomes import Absent, Present, Receipt, Unprepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Ports
from tests.execution.articles.world import LIVE, PUBLISHED, SETTINGS, World
from tests.execution.articles.world import planned as plan_of

PURGED = Receipt(resource_id="zone", data={"addresses": 2})


def published(**more: Any) -> World:
    return World(plan_of(**more), receipts={PUBLISH: PUBLISHED})


def with_purge(*entries: str, batch: int = 30) -> Any:
    rules = SiteRules(url="https://blog.example/{slug}/", purge=entries, purge_batch=batch)
    return replace(SETTINGS, sites={"blog": rules})


def purge_steps(world: World) -> list[str]:
    return [step.name for step in PURGE_STEPS if step.when(world.plan.params)]


async def purge(world: World, step: StepDefinition[Ports]) -> tuple[str, ...]:
    await step.action.forward(world.ports, world.context(step.name))
    named: tuple[str, ...] = world.pages.calls[-1][1]["addresses"]
    return named


async def test_article_url_and_listing_pages_are_purged() -> None:
    world = published()
    assert await purge(world, PURGE_STEPS[0]) == ("https://blog.example/how-to-brew/", "https://blog.example/")
    assert purge_steps(world) == ["PURGE_CLOUDFLARE_CACHE"]


async def test_previous_version_url_is_also_purged() -> None:
    renamed = replace(LIVE, url="https://blog.example/how-to-brew-tea/")
    world = published(version=2, previous=renamed, slug="how-to-brew")
    assert purge_steps(world) == ["PURGE_CLOUDFLARE_CACHE", "PURGE_CLOUDFLARE_CACHE_2"]
    named = [await purge(world, step) for step in PURGE_STEPS[:2]]
    assert named == [
        ("https://blog.example/how-to-brew/", "https://blog.example/how-to-brew-tea/"),
        ("https://blog.example/",),
    ]


async def test_each_purge_batch_is_a_separate_step_with_its_own_key() -> None:
    entries = [f"https://blog.example/page/{number}/" for number in range(75)]
    world = published(settings=with_purge(*entries))
    assert purge_steps(world) == [step.name for step in PURGE_STEPS[:3]]
    assert [len(await purge(world, step)) for step in PURGE_STEPS[:3]] == [30, 30, 15]
    assert {world.context(step.name).key for step in PURGE_STEPS} == {
        f"acme:cloudflare:purge{suffix}:blog:article-0028:v1" for suffix in ("", "_2", "_3", "_4")
    }


def test_a_site_without_a_cache_has_no_purge() -> None:
    assert purge_steps(published(settings=replace(SETTINGS, sites={"blog": SiteRules()}))) == []


def test_too_many_purge_urls_are_rejected_in_configuration() -> None:
    entries = tuple(f"https://blog.example/{number}/" for number in range(30 * BATCHES_MAX))
    assert max_batch_count(entries, 30) == BATCHES_MAX == len(PURGE_STEPS)
    SiteRules(purge=entries)
    with pytest.raises(ValueError, match="too many URLs"):
        SiteRules(purge=("{url}", *entries[1:]))  # the version before makes it one more


async def test_purge_requires_a_publication_receipt_and_url() -> None:
    for receipts, code in (({}, "publication_missing"), ({PUBLISH: Receipt(resource_id="7")}, "address_unknown")):
        world = World(plan_of(settings=replace(with_purge("{url}"), sites={"blog": SiteRules(purge=("{url}",))})))
        world.receipts.update(receipts)
        with pytest.raises(Unprepared) as caught:
            await purge(world, PURGE_STEPS[0])
        assert caught.value.code == code


async def test_purge_lookup_reports_absent_until_there_is_a_receipt() -> None:
    world, step = published(), PURGE_STEPS[0]
    assert step.action.observe is not None
    assert await step.action.observe(world.ports, world.context(step.name)) == Absent()
    assert world.pages.calls == []
    world.receipts[step.name] = PURGED
    world.pages.sees = Present(receipt=PURGED, seen=False)
    assert await step.action.observe(world.ports, world.context(step.name)) == world.pages.sees
    assert world.pages.calls[-1][1]["purged"] == PURGED


def test_purges_are_idempotent_and_need_no_new_authorization() -> None:
    for step in PURGE_STEPS:
        assert (step.effect, step.action.repeat, step.finish_only) == (
            EffectClass.RETRYABLE,
            ResendPolicy.NATURAL,
            True,
        )
        assert SEO_ARTICLE_PUBLISH_V1.requirements(step.name) == (PUBLISH,)


@pytest.mark.parametrize(
    ("reported", "expected", "found"),
    [
        ("https://blog.example/a-2/", "https://blog.example/a/", "https://blog.example/a-2/"),
        ("http://10.0.0.7/a/", "https://blog.example/a/", "https://blog.example/a/"),
        ("https://BLOG.example/a/", "https://blog.example/a/", "https://BLOG.example/a/"),
        ("https://blog.example/a/", "", "https://blog.example/a/"),
        ("", "https://blog.example/a/", "https://blog.example/a/"),
        ("http://[broken", "https://blog.example/a/", "https://blog.example/a/"),
        ("", "", ""),
    ],
)
def test_live_url_is_the_reported_path_on_the_public_origin(reported: str, expected: str, found: str) -> None:
    assert live_url(reported, expected) == found


def test_purge_urls_are_deduplicated_and_unresolved_ones_omitted() -> None:
    assert planned_purge_entries(("{url}", "{url}amp/", "https://a/", "https://a/"), None) == (
        "{url}",
        "{url}amp/",
        "https://a/",
    )
    assert planned_purge_entries(("{url}amp/",), "https://b/") == ("{url}amp/", "https://b/amp/")
    assert fill_url_templates(("{url}", "https://a/"), "https://a/") == ("https://a/",)
    assert fill_url_templates(("{url}", "https://a/"), "") == ("https://a/",)


@pytest.mark.parametrize(
    ("entry", "fit"),
    [
        ("{url}", True),
        ("{url}amp/", True),
        ("https://a.example/", True),
        ("http://a.example", True),
        ("/feed/", False),
        ("a.example/", False),
        ("ftp://a.example/", False),
        ("https://a.example/{url}", False),
        ("https://", False),
    ],
)
def test_purge_entry_must_be_a_url_or_start_with_the_url_placeholder(entry: str, fit: bool) -> None:
    assert is_purge_entry(entry) is fit
