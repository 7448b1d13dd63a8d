"""A two-minute outage of a real WordPress, with a worker process on its default settings."""

import contextlib
import json
import time

import tomlkit

from tests.support.services import wait_until
from tests.system.e2e.real import fresh_name, mails_of, real_home, statuses_of, working
from tests.system.e2e.world import agent, answer
from tests.testbeds.fault_proxy import Armed, Fault, fault_proxy_before

OUTAGE_S = 120
WRITE = "POST /wp-json/wp/v2/posts"
FORBIDDEN = json.dumps({"code": "rest_forbidden", "message": "", "data": {"status": 403}}).encode()
STATUSES = {"bad-gateway": 502, "maintenance": 503, "limited": 429}


def use_default_timings(home):
    file = home.path / "remit.toml"
    config = tomlkit.parse(file.read_text())
    del config["engine"]
    for site in config["site"].values():
        for key in ("transit_s", "pause_s", "stale_s", "clock_s"):
            del site[key]
    file.write_text(tomlkit.dumps(config))


async def test_commands_finish_by_themselves_after_a_two_minute_outage(wordpress, smtp, tmp_path):
    """Each kind of outage has its own proxy, so all run at once, each against an approved and a new article."""
    with contextlib.ExitStack() as stack:
        proxies = {site: stack.enter_context(fault_proxy_before(wordpress.url)) for site in (*STATUSES, "refused")}
        home = real_home(tmp_path, wordpress, smtp, {site: proxy.url for site, proxy in proxies.items()})
        use_default_timings(home)
        home.issue("--uses", "8", "--open", "8")
        async with agent(home, "--no-worker") as writer:

            async def propose(site):
                name = fresh_name()
                article = {"article_id": name, "version": 1, "site": site, "title": name, "content": "Some text."}
                accepted = await writer.call("propose_publish", **article, notify=["team"], wait_seconds=0)
                return name, answer(accepted)["command_id"]

            worker = stack.enter_context(working(home))
            approved = dict([await propose(site) for site in proxies])
            for command_id in approved.values():
                assert (await writer.settled(command_id))["state"] == "AWAITING_APPROVAL"

            for site, status in STATUSES.items():
                proxies[site].arm(Armed(fault=Fault.ANSWER_BEFORE, match="", times=10_000, status=status))
            with proxies["refused"].refusing():
                proposed = dict([await propose(site) for site in proxies])
                ends = time.monotonic() + OUTAGE_S
                for command_id in approved.values():
                    assert home.approve(command_id).code == 0
                wait_until(lambda: time.monotonic() >= ends, timeout_s=2 * OUTAGE_S)
                for site, command_id in zip(proxies, approved.values(), strict=True):
                    status = answer(await writer.call("query_command_status", command_id=command_id, wait_seconds=0))
                    assert status["waiting_for"]["system"] == f"wordpress/{site}"
            for proxy in proxies.values():
                proxy.disarm()
            # This site comes back with a plugin that responds 403 after WordPress has committed the write.
            proxies["limited"].arm(Armed(fault=Fault.ANSWER_AFTER, match=WRITE, times=2, status=403, body=FORBIDDEN))

            wait_until(lambda: all(mails_of(smtp, name) for name in approved), timeout_s=90)
            for name, command_id in approved.items():
                assert (await writer.settled(command_id))["state"] == "SUCCESS"
                assert (statuses_of(wordpress, name), mails_of(smtp, name)) == (["publish"], 1)
            for name, command_id in proposed.items():
                assert (await writer.settled(command_id))["state"] == "AWAITING_APPROVAL"
                assert statuses_of(wordpress, name) == ["draft"]
            assert not home.is_asking()
            assert worker.log.count("system.unavailable") == len(proxies)
