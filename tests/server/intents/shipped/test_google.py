"""The shipped intents for Search Console and GA4, against a mock."""

import asyncio

import pytest

from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.intents.shipped import enable, enable_google, fault_test, page, stored_outside_secrets, try_to_enable
from tests.testbeds.vendors.google import SITE, TOKEN_PREFIX, Google, key_file

JANUARY = {"start_date": "2027-01-01", "end_date": "2027-01-31"}


@pytest.fixture
def google():
    with Google() as mock:
        yield mock


async def read(agent, tool, **arguments):
    return (await agent.send(f"query_google_{tool}", {"arguments": arguments}))["untrusted"]


def test_the_setup_refuses_another_key_or_property_and_writes_nothing(desk, google):
    for settings, key, reason in (
        ({}, key_file(1), "Invalid JWT Signature"),
        ({"site": "https://other.example/"}, key_file(), "user of this property"),
        ({"ga4_property": "42"}, key_file(), "viewer of this property"),
    ):
        refused = try_to_enable(desk, "google", google.settings | settings, service_account=key)
        assert (refused.error, reason in refused.stdout) == ("setup_failed", True), refused.stdout
    enable(desk, "google", google.settings, service_account=key_file())
    assert {each.path for each in google.writes} == {"/token"}


def test_submitting_a_sitemap_passes_the_fault_test_without_a_review(desk, google):
    enable_google(desk, google)
    scenarios = fault_test(desk, "google.submit_sitemap", {"url": f"{SITE}{{id}}.xml"})
    scenarios.pop("call:rejected")
    assert not any(each["rulings"] for each in scenarios.values())
    assert set(google.submitted) == {each["arguments"]["url"] for each in scenarios.values()}


async def test_reports_are_read_in_pages_while_tokens_expire(desk, google):
    for name, clicks in (("tea", 30), ("tulips", 20), ("roses", 10)):
        google.add_searches("2027-01-05", f"{SITE}{name}/", f"best {name}", clicks)
        google.add_visits("2027-01-05", f"/{name}/", clicks * 2)
    await asyncio.to_thread(enable_google, desk, google)
    async with serving(desk) as agent:
        first = await read(agent, "search_performance", **JANUARY, dimensions=["page"], row_limit=2)
        google.expire_tokens()
        rest = await read(agent, "search_performance", **JANUARY, dimensions=["page"], row_limit=2, start_row=2)
        assert [row["clicks"] for each in (first, rest) for row in each["body"]["rows"]] == [30, 20, 10]
        only = [{"dimension": "page", "expression": f"{SITE}roses/"}]
        queries = await read(agent, "search_performance", **JANUARY, dimensions=["query"], filters=only)
        assert [row["keys"] for row in queries["body"]["rows"]] == [["best roses"]]

        views = {**JANUARY, "metrics": ["screenPageViews"]}
        second = await read(agent, "traffic", **views, dimensions=["pagePath"], limit=1, offset=1)
        assert (second["body"]["rowCount"], second["body"]["rows"][0]["metricValues"]) == (3, [{"value": "40"}])
        one_page = await read(agent, "traffic", **views, page_path="/roses/")
        assert one_page["body"]["rows"][0]["metricValues"] == [{"value": "20"}]
        assert (await read(agent, "traffic", **JANUARY, metrics=["nonsense"]))["is_error"]

        assert "Submitted and indexed" in str(await read(agent, "inspect_url", url=f"{SITE}tea/"))
        assert (await read(agent, "inspect_url", url="https://other.example/"))["status"] == 403
    key_line = key_file().split("\\n")[3]
    assert [stored_outside_secrets(desk, each) for each in (TOKEN_PREFIX, key_line)] == [[], []]


@pytest.mark.parametrize("site", [SITE, "sc-domain:example.com"])
async def test_only_a_sitemap_of_the_property_is_submitted_each_time_it_is_approved(desk, google, site):
    google.site, sitemap = site, f"{SITE}sitemap.xml?page=2"
    await asyncio.to_thread(enable_google, desk, google)
    async with serving(desk) as agent:
        refused = await agent.propose("google_submit_sitemap", {"url": "https://www.example.com.other.example/a.xml"})
        assert refused["error_code"] == "url_not_allowed"
        for _ in range(2):
            waiting = await agent.propose("google_submit_sitemap", {"url": sitemap})
            assert sitemap in await page(desk, waiting)
            assert (await approved(agent, waiting))["state"] == "SUCCESS"
        assert sitemap in str(await read(agent, "list_sitemaps"))
    assert google.submitted == [sitemap] * 2
