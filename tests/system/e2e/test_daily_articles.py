"""Follows docs/tutorials/daily-articles.md on a real site, from the bot to the public pages and back to its webhook."""

import json
import re
import shutil

import pytest

from tests.repo.tree import ROOT, text
from tests.support.empty_account import PERSONAL_HOME
from tests.support.manual import LOGIN_LINK, printed
from tests.support.ports import free_port
from tests.support.sampling import sampled
from tests.support.services import wait_until
from tests.support.wordpress.plugins import head_of, with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.e2e.world import Home
from tests.testbeds.shared_server import is_listening

pytestmark = pytest.mark.services


def copy_examples(folder):
    """Return the articles, with slugs and tags that no other test has on the site."""
    shutil.copytree(ROOT / "examples", folder / "examples")
    file = folder / "examples/articles/articles.json"
    articles = json.loads(file.read_text())[: sampled(2, full=10)]
    suffix = fresh_name()
    for article in articles:
        article["slug"] += f"-{suffix}"
        article["tags"] = [f"{tag} {suffix}" for tag in article["tags"]]
    file.write_text(json.dumps(articles))
    return articles


def approve(home, receiver, request_id, command_id):
    receiver.read_until(f"{request_id} needs_approval")
    (key,) = home.path.glob("operators/*.pem")
    shown = home.remit("approve", command_id, "--show").document
    assert home.remit("approve", command_id, "--hash", shown["content_hash"], "--operator-key", str(key)).code == 0


def approve_all(home, receiver, proposed):
    """Approve what the bot printed, and return the URLs that its webhook got."""
    commands = dict(re.findall(r"(\S+) (cmd_\w+)", proposed))
    assert len(commands) == len(proposed.splitlines()), proposed
    for request_id, command_id in commands.items():
        approve(home, receiver, request_id, command_id)
    successes = [rf"{request_id} succeeded (\S+)\s" for request_id in commands]
    for success in successes:
        receiver.read_until(success)
    return [re.search(success, receiver.output)[1] for success in successes]


@pytest.mark.behaviour("readme.pipeline")
def test_a_bot_publishes_its_articles_and_refreshes_one(terminal, wordpress):
    blocks = printed("daily-articles.md", "https://blog.example.org", wordpress.url)
    (init,), (add_bot, up), (_install, load, receive), (publish,), (refresh,) = blocks
    articles = copy_examples(terminal.folder)
    editor = wordpress.users["editor"]
    home = Home(terminal.folder / PERSONAL_HOME)
    port = free_port()
    with with_plugins(wordpress, seo="yoast", remit=False):
        terminal.run(init, [editor.login, editor.application_password])
    assert (home.path / "wordpress/remit.zip").exists()

    with with_plugins(wordpress, seo="yoast"):
        terminal.run(add_bot.replace("9000/remit", f"{port}/remit") + " --unpublish")
        running = terminal.start(up, LOGIN_LINK)
        receiver = terminal.start(f"{load}; PORT={port} {receive}", "")
        wait_until(lambda: is_listening(port), timeout_s=120)
        proposed = terminal.run(f"{load}; {publish}")
        assert terminal.run(f"{load}; {publish}") == proposed
        urls = approve_all(home, receiver, proposed)
        heads = [head_of(url) for url in urls]
        for article, head in zip(articles, heads, strict=True):
            assert (head.titles, head.descriptions) == ([article["seo"]["title"]], [article["meta_description"]])
            (post,) = wordpress.rest("GET", f"/wp/v2/posts?slug={article['slug']}").body
            assert (len(post["tags"]), len(head.images)) == (2, 1)

        refreshed = terminal.run(f"{load}; {refresh.replace('plum-jam', articles[0]['slug'])}")
        assert approve_all(home, receiver, refreshed) == urls[:1]
        head = head_of(urls[0])
        assert head.titles == ["Plum jam with less sugar"]
        assert (head.descriptions, head.images) == (heads[0].descriptions, heads[0].images)

        undo = json.dumps({"undo": proposed.split()[-1], "request_id": "undo"})
        status = json.loads(terminal.run(f"{load}; examples/pipelines/call.sh propose_publish '{undo}' | cat"))
        approve(home, receiver, "undo", status["command_id"])
        receiver.read_until("undo succeeded")
        assert head_of(urls[-1]).status == 404

        (script,) = re.findall(r"(?ms)^```python\n(.*?)^```", text("docs/tutorials/daily-articles.md"))
        (terminal.folder / "own.py").write_text(script.replace("sterilize-jars", fresh_name()))
        assert "jars version 1" in terminal.run(f"{load}; python own.py")
        receiver.read_until("monday-1 needs_approval")
        running.stop()
