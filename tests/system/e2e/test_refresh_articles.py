"""Follows docs/tutorials/refresh-articles.md on a real site, from Search Console's report to IndexNow."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.repo.tree import ROOT, text
from tests.support.empty_account import PERSONAL_HOME
from tests.support.manual import LOGIN_LINK, printed
from tests.support.services import wait_until
from tests.system.e2e.real import fresh_name
from tests.system.e2e.world import Home
from tests.testbeds.vendors.base import Vendor
from tests.testbeds.vendors.google import Google, key_file
from tests.testbeds.vendors.indexnow import IndexNow

pytestmark = pytest.mark.services


class Receiver(Vendor):
    """The bot's webhook. It records each outcome with the number of announcements at that time."""

    def __init__(self, engines):
        super().__init__()
        self.engines, self.heard = engines, {}

    def respond(self, request):
        self.heard[request.json["data"]["outcome"]] = len(self.engines.announced)
        return 200, {}


def days_ago(days):
    return str(datetime.now(UTC).date() - timedelta(days))


def test_a_page_whose_clicks_have_fallen_is_refreshed_and_announced(terminal, wordpress):
    blocks = printed("refresh-articles.md", "https://blog.example.org", wordpress.url)
    (init, wrap_google), (make_key,), (wrap_indexnow,), (check, add_bot, up), (_install, load, recover) = blocks
    (step,) = re.findall(r"(?ms)^```toml[^\n]*\n(.*?)^```", text("docs/tutorials/refresh-articles.md"))
    editor, home = wordpress.users["editor"], Home(terminal.folder / PERSONAL_HOME)
    fallen, steady = (
        wordpress.rest("POST", "/wp/v2/posts", {"title": fresh_name(), "content": "Jam", "status": "publish"}).body
        for _ in range(2)
    )
    (terminal.folder / "examples").symlink_to(ROOT / "examples")
    (terminal.folder / "service-account.json").write_text(key_file())

    with Google(f"{wordpress.url}/") as google, IndexNow() as engines, Receiver(engines) as webhook:
        for post, before, now in ((fallen, 420, 150), (steady, 900, 880)):
            google.add_searches(days_ago(45), post["link"], "plum jam", before)
            google.add_searches(days_ago(15), post["link"], "plum jam without pectin", now)
        terminal.run(init, [editor.login, editor.application_password])
        terminal.run(f"{wrap_google} --set url={google.url} --set token_url={google.url}/token")
        terminal.run(make_key)
        engines.served_key = key = (terminal.folder / "indexnow.key").read_text().strip()
        (wordpress.directory / f"site/{key}.txt").write_text(key)
        terminal.run(f"{wrap_indexnow} --set url={engines.url}")
        with (home.path / "remit.toml").open("a") as file:
            file.write(f"\n{step}")
        terminal.run(check)
        terminal.run(add_bot.replace("--secret", f"--secret --webhook {webhook.url}"))
        running = terminal.start(up, LOGIN_LINK)

        output = terminal.run(f"{load}; {recover}")
        assert f"{fallen['link']} fell from 420 to 150 clicks." in output
        (command_id,) = re.findall(r"cmd_\w+", output)
        wait_until(lambda: "needs_approval" in webhook.heard, timeout_s=120)
        page = home.remit("approve", command_id, "--show", as_json=False).stdout
        assert "sent after the change" in page.lower()
        assert engines.announced == []
        (operator_key,) = home.path.glob("operators/*.pem")
        content_hash = home.remit("approve", command_id, "--show").document["content_hash"]
        assert home.remit("approve", command_id, "--hash", content_hash, "--operator-key", str(operator_key)).code == 0
        wait_until(lambda: "succeeded" in webhook.heard, timeout_s=120)
        assert set(re.findall(r"cmd_\w+", terminal.run(f"{load}; {recover}"))) <= {command_id}
        running.stop()

    assert (engines.announced, webhook.heard["succeeded"]) == ([[fallen["link"]]], 1)
    assert wordpress.rest("GET", f"/wp/v2/posts/{fallen['id']}").body["title"]["rendered"] == "Plum jam without pectin"
