"""A new user's path on a real WordPress: install the wheel, `remit init --wordpress`, `remit up`, ask an agent."""

import asyncio
import json
import os
import re
import signal
import subprocess
import time
import tomllib
import urllib.request
from urllib.parse import urlsplit

import pytest
from mcp import StdioServerParameters
from mcp.client.client import Client

from capabilities.token import SKEW_S
from server.cli.setup import wordpress_setup
from tests.support.desk import Desk
from tests.support.empty_account import PERSONAL_HOME
from tests.support.installing import WAIT_S, init, installed_wheel, is_listening
from tests.support.ports import free_port
from tests.support.services import wait_until
from tests.support.wordpress.hosting import hosted_with
from tests.system.e2e.real import fresh_name, page, rows_of
from tests.system.e2e.world import Agent, Home, answer

pytestmark = pytest.mark.services


@pytest.mark.parametrize("pasted", ["/wp-admin/profile.php?updated=1#top ", "/2026/some-post/"])
def test_init_accepts_values_as_people_paste_them(tmp_path, wordpress, pasted):
    editor = wordpress.users["editor"]
    password = '\ufeff"' + "\xa0".join(re.findall("....", editor.application_password)) + '"\r\n'
    done = init(tmp_path, wordpress.url.removeprefix("http://") + pasted, f" {editor.login}", password)
    assert done.code == 0, done.stderr
    text = (tmp_path / "home/remit.toml").read_text()
    site = tomllib.loads(text)["site"]["blog"]
    assert (site["url"], site["user"], "timezone" in site) == (wordpress.url, editor.login, True)
    assert (len(text.splitlines()) < 45, "sandbox" in text) == (True, False)
    assert editor.application_password not in text + done.stdout + done.stderr


@pytest.mark.parametrize(
    ("structure", "zone", "path", "timezone"),
    [
        ("/%postname%/", "Asia/Kolkata", "/{slug}/", "Asia/Kolkata"),
        ("/%year%/%postname%/", "", None, "Etc/GMT-2"),
        ("", "UTC", None, "UTC"),
    ],
)
def test_init_detects_permalinks_time_zone_and_plugin(tmp_path, wordpress, structure, zone, path, timezone):
    options = {"permalink_structure": structure, "timezone_string": zone, "gmt_offset": "2"}
    php = "".join(f"add_filter('pre_option_{name}', fn() => '{value}', 99);" for name, value in options.items())
    editor = wordpress.users["editor"]
    wordpress.rest("POST", "/wp/v2/posts", {"title": fresh_name(), "status": "publish"})
    with wordpress.key_plugin(), hosted_with(wordpress, php):
        assert init(tmp_path, wordpress.url, editor.login, editor.application_password).code == 0
    site = tomllib.loads((tmp_path / "home/remit.toml").read_text())["site"]["blog"]
    assert site.get("public_url") == (path and wordpress.url + path)
    assert (site["timezone"], site["key_strategy"]) == (timezone, "plugin")


def test_init_follows_a_redirect_only_within_the_host(tmp_path, wordpress):
    editor, alias = wordpress.users["editor"], wordpress.url.replace("127.0.0.1", "localhost")
    php = f"if (str_starts_with($_SERVER['REQUEST_URI'], '/old')) {{ header('Location: {wordpress.url}/'); exit; }}"
    with hosted_with(wordpress, php):
        assert init(tmp_path, f"{alias}/old", editor.login, editor.application_password).error == "other_host"
        moved = init(tmp_path, f"{wordpress.url}/old", editor.login, editor.application_password)
    assert moved.document["url"] == wordpress.url


def test_init_writes_nothing_unless_the_account_works(tmp_path, wordpress):
    author = wordpress.users["author"]
    assert Desk(tmp_path / "home").remit("init", "--wordpress", wordpress.url).error == "usage"
    assert init(tmp_path, f"127.0.0.1:{free_port()}", "anna", "hunter2").error == "connect_failed"
    assert "login password" in init(tmp_path, wordpress.url, author.login, "hunter2").stderr
    contributor = wordpress.users["contributor"]
    assert init(tmp_path, wordpress.url, contributor.login, contributor.application_password).error == "cannot_publish"
    assert os.listdir(tmp_path) == ["password"]


def test_init_accepts_an_author_account(tmp_path, wordpress):
    author = wordpress.users["author"]
    assert init(tmp_path, wordpress.url, author.login, author.application_password).code == 0
    assert tomllib.loads((tmp_path / "home/remit.toml").read_text())["site"]["blog"]["own_posts_only"] is True


def test_init_asks_again_after_a_wrong_password(tmp_path, wordpress, monkeypatch):
    editor = wordpress.users["editor"]
    typed = [editor.login, "hunter2", editor.login, editor.application_password]
    monkeypatch.setattr(wordpress_setup, "on_terminal", lambda: True)
    monkeypatch.setattr("typer.prompt", lambda *_, **__: typed.pop(0))
    monkeypatch.setattr("typer.confirm", lambda *_, **__: False)  # whether agents may see drafts
    done = Desk(tmp_path / "home").remit("init", "--wordpress", wordpress.url, as_json=False)
    assert (done.code, typed, "authorize-application.php" in done.stderr) == (0, [], True)


async def conversation(entry, request, **given):
    """Act as a new agent, which takes its queries from the tool list and every other value from the results."""
    async with Client(StdioServerParameters(**entry)) as client:
        propose, query = (await client.list_tools()).tools
        examples = {name: json.loads(call) for name, call in re.findall(r"(?m)^(.*?): (\{.*\})$", query.description)}

        async def ask(example, **values):
            return answer(await client.call_tool(query.name, examples[example] | values))

        if request == "publish this":
            (site,) = (await ask("Site names and limits you can use"))["allowed"]["site"]
            tool, arguments = propose.name, {"article_id": fresh_name(), "version": 1, "site": site, **given}
        else:
            edit = (await ask("Find posts and proposals", search=given["title"]))["edit"]
            old, new = given["typo"]
            tool, arguments = edit["tool"], edit["arguments"] | {"replacements": [{"old": old, "new": new}]}
        status = await Agent(client).settled(answer(await client.call_tool(tool, arguments))["command_id"])
        assert status["state"] == "AWAITING_APPROVAL", status
        assert status["console_url"] in status["say_to_user"]
        (waiting,) = (await ask("What is waiting"))["commands"]
        assert (waiting["title"], waiting["console_url"]) == (given["title"], status["console_url"])
        return status


def test_quick_start_commands_give_an_agent_lasting_access_to_publish(tmp_path, wordpress):
    editor, title, home = wordpress.users["editor"], fresh_name(), Home(tmp_path / PERSONAL_HOME)
    remit, out, log = installed_wheel(tmp_path / "venv"), tmp_path / "out", tmp_path / "log"
    shell = {"cwd": tmp_path, "env": {"HOME": str(tmp_path), "PATH": os.defpath}, "text": True}
    words = ["--wordpress", wordpress.url, "--user", editor.login, "--password-file", "-", "--operator", "olivia"]
    subprocess.run([remit, "init", *words], input=editor.application_password, check=True, **shell)
    with out.open("w") as stdout, log.open("w") as stderr:
        words = ["--for", "cursor", "--install", "--ttl", "8s", "--json"]
        up = subprocess.Popen([remit, "up", *words], stdout=stdout, stderr=stderr, **shell)

    def published(status):
        assert home.approve(status["command_id"]).code == 0
        wait_until(lambda: home.remit("status", status["command_id"]).document["done"], timeout_s=WAIT_S)
        return page(home.remit("status", status["command_id"]).document["url"])[1]

    try:
        wait_until(lambda: out.read_text().endswith("\n}\n") or up.poll() is not None, timeout_s=WAIT_S)
        running, first_token = json.loads(out.read_text()), home.token.read_text().strip()
        entry = json.loads((tmp_path / ".cursor/mcp.json").read_text())["mcpServers"]["remit"]
        status = asyncio.run(conversation(entry, "publish this", title=title, content="Use fresh watr."))
        link = urlsplit(status["console_url"])
        visit = urllib.request.Request(f"http://127.0.0.1:{link.port}{link.path}", headers={"Host": link.netloc})
        assert "Log in" in page(visit)[1]
        assert "fresh watr" in published(status)

        assert home.remit("up").error == "already_running"
        assert "mcp_servers" in home.remit("up", "--for", "codex").document["configuration"]
        os.kill(running["processes"]["worker"], signal.SIGKILL)
        wait_until(lambda: "worker is running again" in log.read_text(), timeout_s=WAIT_S)
        issued = home.path / "keys/issued.jsonl"
        expired_s = json.loads(issued.read_text().splitlines()[0])["exp"] + SKEW_S
        wait_until(lambda: time.time() > expired_s + 1, timeout_s=WAIT_S)
        (tmp_path / "first").touch(mode=0o600)
        (tmp_path / "first").write_text(first_token)
        assert home.remit("token", "inspect", str(tmp_path / "first")).error == "expired"

        status = asyncio.run(conversation(entry, "fix a typo", title=title, typo=("watr", "water")))
        assert "fresh water" in published(status)
        assert [row.status for row in rows_of(wordpress, title)].count("publish") == 1
    finally:
        up.kill()
        up.wait()
        print(log.read_text())
    wait_until(lambda: not is_listening(running["url"]) and not is_listening(running["console_url"]), timeout_s=WAIT_S)
