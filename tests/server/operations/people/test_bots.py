"""Adding bots, and reminding their owners."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from capabilities.errors import KeyFileCode, KeyFileError
from capabilities.keyfile import replace_file
from execution.store.fleet import workers
from execution.store.fleet.workers import Heartbeat
from server.app import open_installation
from server.cli.run.shared_server.messages import next_steps
from server.configuration.client_secrets import is_current_secret
from server.configuration.loader import load_config
from server.exits import CommandFailed
from server.jobs.alerts.bot_reminders import bot_alerts
from server.jobs.presence import configuration_digests
from server.operations.people.bots import describe_bot, require_bot
from tests.server.operations.people.conftest import editing
from tests.testbeds.bots import GRANT, token_endpoint, token_form

DAY_MS = 86_400_000
SCOPE = ("--system", "shop", "--operator", "olivia")


async def test_the_owner_is_reminded_once_a_day_in_the_last_week(team):
    await team.run("bot", "add", "sync", "--owner", "dan", "--until", "60d", *SCOPE)

    async def alerts_after(days):
        now_ms = team.at.clock.now_ms() + int(days * DAY_MS)
        return await bot_alerts(replace(team.at, clock=SimpleNamespace(now_ms=lambda: now_ms)), now_ms)

    found = [await alerts_after(days) for days in (50, 54, 54.5, 55.1, 61)]
    assert list(map(len, found)) == [0, 1, 0, 1, 0]
    assert found[1][0].summary.startswith("dan")
    assert "remit bot renew sync" in found[1][0].lines[0]


async def test_adding_a_bot_says_if_the_running_server_has_not_loaded_the_systems(team):
    async def needs_restart(name, configuration):
        now_ms = team.at.clock.now_ms()
        running = Heartbeat(
            id="other",
            host="h",
            pid=1,
            version="1",
            running=0,
            slots=1,
            draining=False,
            configuration=configuration,
            started_at_ms=now_ms,
            seen_at_ms=now_ms,
        )
        await team.at.store.transact(lambda conn: workers.record(conn, running), locks=workers.LOCKS)
        added = await team.desk.asks("bot", "add", name, "--owner", "dan", *SCOPE)
        return any("has not loaded" in note for note in added.document["notes"])

    loaded = configuration_digests(team.at)
    assert not await needs_restart("first", loaded)
    assert await needs_restart("second", loaded | {"[intent]": "before the wrap"})


async def test_the_owner_sees_the_reminder_and_removing_them_ends_the_bot(team, monkeypatch):
    await team.run("bot", "add", "sync", "--owner", "dan", "--until", "60d", *SCOPE)
    monkeypatch.setattr("server.jobs.bot_status.renewal_reminder", lambda *_: "ends soon")
    pages = [(await (await team.console(name)).get("/")).text for name in ("dan", "carla")]
    assert ["bot sync ends soon" in page for page in pages] == [True, False]
    assert ("For the next step, ask" in pages[0], "remit bot renew" in pages[0]) == (True, False)
    assert (await team.run("people", "remove", "dan")).document["ended"]["agents"] == ["dan.bot.sync"]
    assert (await team.run("bot", "ls")).document["bots"][0]["status"] == "has ended"


async def test_out_saves_the_credentials_privately_and_prints_none(team, tmp_path):
    variables, key = tmp_path / "sync.env", tmp_path / "job.key"
    hook = ("--webhook", "https://example.org/hook")
    added = await team.desk.asks(
        "bot", "add", "sync", "--owner", "dan", "--secret", *hook, "--out", str(variables), *SCOPE
    )
    saved = dict(line.split("=", 1) for line in variables.read_text().splitlines())
    assert is_current_secret(load_config(team.desk.home).settings.client["sync"], saved["REMIT_CLIENT_SECRET"], 0)
    assert added.document["file"] == str(variables)
    assert all(
        saved[name] not in added.stdout + added.stderr for name in ("REMIT_CLIENT_SECRET", "REMIT_WEBHOOK_SECRET")
    )

    added = await team.desk.asks("bot", "add", "job", "--owner", "dan", *hook, "--out", str(key), *SCOPE, as_json=False)
    assert key.read_text().startswith("-----BEGIN PRIVATE KEY-----")
    assert (added.code, added.stdout, "REMIT_WEBHOOK_SECRET=" in added.stderr) == (0, "", True)
    assert [file.stat().st_mode & 0o777 for file in (variables, key)] == [0o600, 0o600]


async def test_no_bot_is_added_if_its_file_cannot_be_created(team, tmp_path):
    (taken := tmp_path / "taken.env").write_text("mine")
    (link := tmp_path / "link.env").symlink_to(tmp_path / "elsewhere")
    for error, file in (("file_exists", taken), ("file_exists", link), ("folder_unusable", tmp_path / "no/bot.env")):
        assert (await team.desk.asks("bot", "add", "sync", "--owner", "dan", "--out", str(file), *SCOPE)).error == error
    assert (await team.run("bot", "ls")).document["bots"] == []
    assert taken.read_text() == "mine"


async def test_a_failed_addition_leaves_no_file(team, tmp_path, monkeypatch):
    monkeypatch.setattr(
        "server.operations.people.bots.apply_bot_change", AsyncMock(side_effect=CommandFailed("usage", "No."))
    )
    file = tmp_path / "sync.env"
    assert (await team.desk.asks("bot", "add", "sync", "--owner", "dan", "--out", str(file), *SCOPE)).error == "usage"
    assert not file.exists()


async def test_credentials_that_do_not_fit_on_the_disk_are_printed(team, tmp_path, monkeypatch):
    file = tmp_path / "sync.env"

    def replace_unless_full(path, content, *, mode):
        if path == file:
            raise KeyFileError(KeyFileCode.UNREADABLE, str(path))
        replace_file(path, content, mode=mode)

    monkeypatch.setattr("capabilities.keyfile.replace_file", replace_unless_full)
    words = ("bot", "add", "sync", "--owner", "dan", "--secret", "--out", str(file), *SCOPE)
    added = await team.desk.asks(*words, as_json=False)
    assert (added.code, "REMIT_CLIENT_SECRET=" in added.stdout) == (1, True)


async def test_a_bot_that_cannot_be_added_changes_nothing(team):
    before = team.desk.settings.read_text()
    for error, name, owner, until, *more in (
        ("unknown_operator", "sync", "nobody", "7d"),
        ("usage", "../sync", "dan", "7d"),
        ("usage", "ben", "dan", "7d"),
        ("usage", "sync", "dan", "400d"),
        ("usage", "sync", "dan", "never"),
        ("usage", "sync", "dan", "7d", "--webhook", "http://example.org/hook"),
        ("usage", "sync", "dan", "7d", "--webhook", "https://ann:pw@example.org/hook"),
        ("usage", "sync", "dan", "7d", "--webhook", "https://[hook"),
        ("usage", "sync", "dan", "7d", "--webhook-header", "X-Key"),
        ("usage", "sync", "dan", "7d", "--webhook", "https://example.org", "--webhook-header", "Host"),
        ("usage", "sync", "dan", "7d", "--webhook", "https://example.org", "--webhook-header", "A: b\r\nC: d"),
        ("unknown_system", "sync", "dan", "7d", "--system", "nope"),
    ):
        added = await team.desk.asks("bot", "add", name, "--owner", owner, "--until", until, *SCOPE, *more)
        assert added.error == error, name
    assert team.desk.settings.read_text() == before


@pytest.mark.parametrize(("site", "writable"), [((), set()), (("--table", "blog:*"), {"propose_publish"})])
async def test_a_limit_on_tables_makes_the_other_systems_read_only_unless_it_names_them(team, site, writable):
    with editing(team.desk) as settings:
        settings["site"] = {"blog": {"url": "https://blog.example.org", "user": "remit", "password_env": "BLOG"}}
    more = ("--system", "blog", "--system", "crm", "--table", "shop:customer", *site)
    bot = (await team.run("bot", "add", "sync", "--owner", "dan", "--until", "7d", *SCOPE, *more)).document
    async with open_installation(load_config(team.desk.home)) as at, token_endpoint(at) as http:
        details = (await http.post("/token", data=token_form(bot))).json()["authorization_details"]
        actions = {action for each in details for action in each.get("actions", ()) if action.startswith("propose")}
        assert actions == {"propose_shop", *writable}
        assert f"only reading {'crm' if site else 'blog, crm'}" in describe_bot(at, await require_bot(at, "sync"))


async def test_the_suggested_invitation_names_a_system(team):
    with editing(team.desk) as settings:
        settings["site"] = {"blog": {"url": "https://blog.example.org", "user": "remit", "password_env": "BLOG"}}
    _, lines = next_steps(load_config(team.desk.home).settings)
    words = lines[-1].split("`")[1].replace("NAME", "eve").split()[1:]
    assert "/join#" in (await team.run(*words)).stdout


async def test_a_bots_tokens_have_the_configured_lifetime_and_its_own_limits(team):
    async def terms():
        async with token_endpoint(team.at) as http:
            token = (await http.post("/token", data=token_form(bot))).json()
        limits = token["authorization_details"][0]["limits"]
        return token["expires_in"], limits["max_open_commands"], limits["max_uses"]

    bot = (await team.run("bot", "add", "sync", "--owner", "dan", "--until", "7d", *SCOPE)).document
    with editing(team.desk) as settings:
        settings["issuer"]["token_ttl_s"] = 120
    assert await terms() == (120, 500, 1000)
    await team.run("bot", "set", "sync", "--open", "7", "--operator", "olivia")
    await team.run("bot", "renew", "sync", "--until", "9d", "--proposals", "30", "--operator", "olivia")
    await team.run("bot", "renew", "sync", "--until", "10d", "--operator", "olivia")
    assert await terms() == (120, 7, 30)


async def test_a_replaced_secret_works_until_its_overlap_ends_and_none_outlives_the_bot(team):
    async def new_secret(*words):
        return (await team.run("bot", *words, "--operator", "olivia")).document["client_secret"]

    async def statuses(*secrets):
        async with token_endpoint(team.at) as http:
            return [(await http.post("/token", data=GRANT, auth=("sync", each))).status_code for each in secrets]

    first = await new_secret("add", "sync", "--system", "shop", "--secret")
    second = await new_secret("secret", "sync", "--overlap", "1h")
    assert await statuses(first, second, "") == [200, 200, 401]
    section = load_config(team.desk.home).settings.client["sync"]
    assert not is_current_secret(section, first, team.at.clock.now_ms() + 3_600_000)
    third = await new_secret("secret", "sync", "--overlap", "0")
    assert await statuses(first, second, third) == [401, 401, 200]
    await team.run("bot", "remove", "sync", "--operator", "olivia")
    assert await statuses(third) == [401]
