"""Articles that are approved together may all create the same tag."""

import asyncio
import contextlib

import pytest

from server.intents.ports import build_adapters
from tests.system.conformance.beds import carry_out
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import plugin

SLOW_AFTER_NAME_CHECK = """
add_filter('get_terms', function ($terms, $taxonomies, $query) {
    $name = implode((array) $query['name']);
    if ($name && !$terms) { usleep($name === strtolower($name) ? 500000 : 1200000); }
    return $terms;
}, 10, 3);
"""


@pytest.mark.services
async def test_a_tag_that_two_articles_create_at_once_exists_once(real_room, wordpress):
    name = fresh_name()
    async with contextlib.aclosing(build_adapters(real_room.at)) as outside:
        terms = outside.ports.wordpress["blog"].terms
        with plugin(wordpress, SLOW_AFTER_NAME_CHECK):
            outcomes = await asyncio.gather(*(carry_out(terms.create_tag(each)) for each in (name, name.upper())))
    [[term_id]] = wordpress.sql(f"SELECT term_id FROM wp_terms WHERE name = '{name}'")
    assert outcomes[0].receipt == outcomes[1].receipt
    assert term_id in outcomes[0].receipt.resource_id
