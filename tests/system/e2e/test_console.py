"""An approval signed in a real browser is accepted by a worker and publishes one post."""

import asyncio
from pathlib import Path

import pytest

from capabilities.keys import generate_operator_key, save_private_key
from tests.stage.starter import launching
from tests.support.browser import Browser
from tests.system.e2e.http_world import listening
from tests.system.e2e.world import Home, agent

SLUG = "how-to-brew-coffee"
CONTENT = "# How to brew coffee\n\nUse fresh water.\n\n<script>parent.document.title = 'mine'</script>"
KEPT = """
const [found] = arguments;
const opening = indexedDB.open("remit", 1);
opening.onsuccess = () => {
  const asked = opening.result.transaction("keys").objectStore("keys").get("operator");
  asked.onsuccess = () => { opening.result.close(); found(asked.result ? asked.result.extractable : null); };
};
"""
"""Whether the key that the page keeps can be read back; null when it keeps none."""


def approve(window: Browser, url: str, home: Home, command_id: str, strangers: Path) -> None:
    """What a person does, from an address that somebody sent them, after they took a stranger's key."""
    window.open(f"{url}/approvals/{command_id}")
    window.write("#key", str(strangers))
    window.click("button.main")
    assert window.text(".refused:not([hidden])") == "This key does not match any operator in remit.toml."
    window.write("#key", str(home.operator_key))
    window.click("button.main")
    window.find(".decide")
    assert window.wait_for(KEPT) is False
    window.open(f"{url}/approvals/{command_id}")
    assert SLUG in window.text("aside")
    window.click(".decide button.main")
    assert window.text(".told") == "Approved “How to brew coffee”."
    assert window.url == f"{url}/commands/{command_id}"


@pytest.mark.services
@pytest.mark.behaviour("console.browser")
async def test_an_operator_approves_in_a_browser_and_one_post_is_public(
    home: Home, chromium: Browser, tmp_path: Path
) -> None:
    home.issue("--intent", "publish")
    with listening([*launching(), "console", "--home", str(home.path)]) as console:
        url = console.url.replace("127.0.0.1", "remit.localhost")
        async with agent(home) as host:
            command_id = (await host.propose(content=CONTENT))["command_id"]
            assert (await host.settled(command_id))["state"] == "AWAITING_APPROVAL"
            strangers = tmp_path / "stranger.pem"
            save_private_key(generate_operator_key("stranger"), strangers)
            await asyncio.to_thread(approve, chromium, url, home, command_id, strangers)
            ended = await host.settled(command_id)
            assert (ended["state"], ended["live"]) == ("SUCCESS", True)
            public = [post["slug"] for post in home.sandbox.effects()["posts"] if post["status"] == "publish"]
            assert public == [SLUG]
        await asyncio.to_thread(chromium.click, ".who button")
        assert "Log in to Remit" in await asyncio.to_thread(chromium.text, ".door")
        assert chromium.wait_for(KEPT) is None
