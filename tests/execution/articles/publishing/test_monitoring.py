"""An article has one monitoring check across all its versions."""

from dataclasses import replace
from typing import Any

import pytest

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.monitoring import REGISTER_MONITORING
from execution.core.outcomes import Receipt, Unprepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import MonitoringCheck
from tests.execution.articles.world import LIVE, PUBLISHED, SETTINGS, World, planned


async def registered(world: World) -> MonitoringCheck:
    world.receipts[PUBLISH] = PUBLISHED
    await REGISTER_MONITORING.action.forward(world.ports, world.context(REGISTER_MONITORING.name))
    return world.watch.calls[-1][1]


async def test_monitor_has_the_live_url_and_configured_tags() -> None:
    check = await registered(World(planned()))
    assert (check.name, check.url) == ("How to brew", PUBLISHED.reference)
    assert check.tags == ("remit", "site:blog", "prod")
    assert (check.site, check.article_id, check.version) == ("blog", "article-0028", 1)


async def test_all_versions_and_repeats_of_an_article_share_one_monitor() -> None:
    first = await registered(World(planned()))
    later = await registered(World(planned(version=2, previous=LIVE)))
    again = await registered(World(planned(), generation="#abcdefghijklmnop"))
    assert first.key == later.key == again.key
    assert first != later


async def test_monitor_key_differs_by_article_site_tenant_and_installation() -> None:
    world = World(planned())
    known = (await registered(world)).key
    context = world.context(REGISTER_MONITORING.name)
    others: list[dict[str, Any]] = [
        {"params": {**world.plan.params, "article_id": "article-0029"}},
        {"params": {**world.plan.params, "site": "shop"}},
        {"tenant": "other"},
        {"installation": "inst_2"},
    ]
    for change in others:
        await REGISTER_MONITORING.action.forward(world.ports, replace(context, **change))
        assert world.watch.calls[-1][1].key != known


async def test_monitoring_requires_a_publication_receipt_and_url() -> None:
    bare = replace(SETTINGS, sites={"blog": replace(SETTINGS.sites["blog"], url="")})
    for receipts, code in (({}, "publication_missing"), ({PUBLISH: Receipt(resource_id="7")}, "address_unknown")):
        world = World(planned(settings=bare))
        world.receipts.update(receipts)
        with pytest.raises(Unprepared) as caught:
            await REGISTER_MONITORING.action.forward(world.ports, world.context(REGISTER_MONITORING.name))
        assert caught.value.code == code


def test_monitoring_step_is_optional_keyed_and_needs_no_new_authorization() -> None:
    step = REGISTER_MONITORING
    assert (step.effect, step.action.repeat, step.finish_only) == (EffectClass.RETRYABLE, ResendPolicy.BY_KEY, True)
    assert SEO_ARTICLE_PUBLISH_V1.requirements(step.name) == (PUBLISH,)
    assert step.when(planned().params)
    assert not step.when(planned(settings=replace(SETTINGS, monitoring=False)).params)
