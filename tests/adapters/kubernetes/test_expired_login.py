"""An expired login asks a person to sign in, and does not run the credential plugin for every request."""

import json
from contextlib import aclosing

import pytest

from adapters.kubernetes.connection.client import KubeClient
from remit import LoginBackoff, Secret, Unavailable
from tests.adapters.kubernetes.kubeconfigs import Plugin
from tests.adapters.kubernetes.shop import config_map
from tests.support.conditions import shown_to_people, status_saying
from tests.support.connectors import connected


@pytest.mark.parametrize("prints_a_token", [False, True])
async def test_the_plugin_runs_rarely_until_the_login_works(
    settings, limited_token, tmp_path, monkeypatch, prints_a_token
):
    now_s = 0
    monkeypatch.setattr(LoginBackoff, "_now_s", lambda _: now_s)
    plugin = Plugin(tmp_path)
    if prints_a_token:
        plugin.issues(token="expired")
    credential = Secret(json.dumps(plugin.user()))
    async with aclosing(KubeClient(settings.model_copy(update={"credential": credential}))) as client:
        while now_s < 85:
            with pytest.raises(Unavailable) as raised:
                await client.request("GET", "/api/v1")
            assert raised.value.condition == "login_refused"
            now_s += 1
        assert plugin.runs == (12 if prints_a_token else 6)
        plugin.issues(token=limited_token)
        now_s += 60
        assert (await client.request("GET", "/api/v1")).status == 200


async def test_an_approved_write_waits_for_the_sign_in_and_then_continues(shop, limited_token, tmp_path, monkeypatch):
    monkeypatch.setattr("execution.intents.connectors.login_backoff.PAUSES_S", (0.5,))
    plugin = Plugin(tmp_path)
    plugin.issues(token=limited_token, expirationTimestamp="2020-01-01T00:00:00Z")
    desk = shop.home(tmp_path / "home", json.dumps(plugin.user()))
    async with connected(desk, watch=True) as agent:
        waiting = await agent.propose("prod_apply", {"manifest": config_map(a="1")})
        plugin.file.with_suffix(".json").unlink()
        await desk.approve(waiting)
        status = await status_saying(agent, waiting, "Sign in again")
        assert status["next_action"] == "tell_user"
        inbox, alerts, report = await shown_to_people(desk)
        for told in (status["say_to_user"], inbox, str(alerts["system.unavailable"]), str(report["conditions"])):
            assert "get-token failed with exit status 1" in told
            assert "Sign in again" in told
        plugin.issues(token=limited_token)
        await status_saying(agent, waiting, "has stored the approved change")
    assert shop.data() == {"a": "1"}
