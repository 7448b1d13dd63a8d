"""The shipped IndexNow intent, against a mock."""

import asyncio

from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.intents.shipped import enable_indexnow, fault_test, page, stored_outside_secrets, try_to_enable
from tests.testbeds.vendors.indexnow import KEY


def test_the_setup_fetches_the_key_from_the_site_and_announces_nothing(desk, engines):
    refused = try_to_enable(desk, "indexnow", {"url": engines.url, "site": engines.url}, key="another-key-0123")
    assert (refused.error, "another-key-0123" in refused.stdout + refused.stderr) == ("setup_failed", False)
    enable_indexnow(desk, engines)
    assert (engines.requests[-1].path, engines.writes) == (f"/{KEY}.txt", [])


def test_it_passes_the_fault_test_without_a_review(desk, engines):
    enable_indexnow(desk, engines)
    scenarios = fault_test(desk, "indexnow.announce", {"urls": [f"{engines.url}/{{id}}"]})
    assert not any(each["rulings"] for name, each in scenarios.items() if name != "call:rejected")
    announced = {url for urls in engines.announced for url in urls}
    wanted = {each["arguments"]["urls"][0] for name, each in scenarios.items() if name != "call:rejected"}
    assert announced == wanted


async def test_only_urls_of_the_site_are_announced_each_time_they_are_approved(desk, engines):
    site = f"{engines.url}/blog"
    await asyncio.to_thread(enable_indexnow, desk, engines, f"{site}/")
    async with serving(desk) as agent:
        for url in (f"{site}ger/a", f"{site}/../admin", f"{engines.url}@other.example/blog/a"):
            refused = await agent.propose("indexnow_announce", {"urls": [f"{site}/a", url]})
            assert refused["error_code"] == "url_not_allowed"
        for _ in range(2):
            waiting = await agent.propose("indexnow_announce", {"urls": [f"{site}/茶"]})
            shown = await page(desk, waiting)
            assert (f"{site}/茶" in shown, "cannot show" in shown) == (True, False), shown
            assert (await approved(agent, waiting))["state"] == "SUCCESS"
        assert engines.announced == [[f"{site}/%E8%8C%B6"]] * 2
        await agent.run("indexnow_announce", {"urls": [f"{site}/%e8%8c%b6/100%?a[]=b|c&d"]})
        assert engines.announced[2:] == [[f"{site}/%e8%8c%b6/100%25?a%5B%5D=b%7Cc&d"]]

        engines.fail_next(422, {"message": f"The key {KEY} does not cover these URLs."})
        failed = await agent.run("indexnow_announce", {"urls": [f"{site}/b"]})
    assert (failed["state"], KEY in str(failed)) == ("FAILED", False)
    assert stored_outside_secrets(desk, KEY) == []
