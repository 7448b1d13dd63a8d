"""A home loads the built-in intents that it does not offer only when something needs them."""

from dataclasses import replace

import pytest

from execution.catalog import Catalog
from server.configuration.loader import load_config
from server.intents.registry import build_catalog
from tests.support.intents.http import RESTART
from tests.system.e2e.agent_home import home_with


@pytest.fixture
def desk(tmp_path):
    return home_with(tmp_path, "https://api.example", restart=RESTART)


def test_deferring_changes_nothing_that_the_catalog_answers(desk):
    catalog = build_catalog(load_config(desk.home))
    assert catalog.deferred.keys() == {"SEO_ARTICLE_PUBLISH", "ARTICLE_WITHDRAW", "SERVICE_PROVISION"}
    plan = catalog.find("REMIT-PLAN", 1)
    loaded = Catalog(intent for intent in catalog.all_intents() if intent.definition is not plan)

    assert catalog.known_definitions == loaded.known_definitions
    assert catalog.systems == loaded.systems
    assert catalog.newest_versions() == loaded.newest_versions()
    for name, deferred in catalog.deferred.items():
        intent = loaded.intents[deferred.name]
        assert catalog.intents.get(deferred.name) is intent
        assert catalog.find_or_newest(name, 99) is intent.definition
        assert catalog.find(name, 99) is None
        assert deferred.approval_ttl_s == intent.definition.approval_ttl_s
        assert deferred.deadline_s == intent.definition.deadline_s
        for definition in (*intent.older, intent.definition):
            assert catalog.definition(name, definition.version) is definition


async def test_a_worker_finishes_a_command_of_a_deferred_intent(world, desk):
    command_id = await world.until_approval()
    await world.approve(command_id)
    env, loads = world.first.worker.env, []

    def load():
        loads.append(command_id)
        return publishing

    described = build_catalog(load_config(desk.home)).deferred["SEO_ARTICLE_PUBLISH"]
    publishing = env.catalog.intents[described.name]
    catalog = Catalog([], deferred=[replace(described, load=load)])
    assert (described.definition, described.version) in catalog.known_definitions
    assert not loads
    world.first.worker.env = replace(env, catalog=catalog)
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert len(loads) == 1


def test_a_broken_intent_is_reported_before_any_role_starts(desk):
    assert desk.remit("migrate").code == 0
    (desk.home / "restart.toml").write_text('name = "restart"\n[[steps]]\nunknown = 1\n')
    refused = desk.remit("up")
    assert refused.code != 0
    assert "restart.toml" in refused.stdout
