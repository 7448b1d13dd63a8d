"""What `remit up --url`, `--listen` and `--slack` write and refuse, and how the first operator is named."""

import io
import socket
import sqlite3
from contextlib import ExitStack, closing

import pytest

from server.configuration.loader import load_config
from server.setup.installing.init_home import login_name
from tests.support.desk import Desk
from tests.support.ports import free_port
from tests.system.cluster.deployment import configure
from tests.system.e2e.terminal import Terminal

URL = "https://remit.example.org"
WEBHOOK = "https://hooks.example.org/services/T0/B0/s3cret"


@pytest.fixture
def admin(tmp_path, monkeypatch):
    """A home on which `remit up` saves its options and then ends."""
    monkeypatch.setattr("server.cli.run.up._wait_for_journal", lambda home: False)
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    configure(desk.home, team={"port": free_port()})
    return desk


def test_bad_options_name_the_cause_and_change_nothing(admin, tmp_path):
    before = admin.settings.read_bytes()
    (tmp_path / "plain").write_text(WEBHOOK.replace("https", "http"))
    with socket.create_server(("127.0.0.1", 0)) as taken:
        for options, cause in [
            (["--url", ""], "https://"),
            (["--url", "http://remit.example.org"], "https://"),
            (["--url", f"{URL}/mcp"], "path"),
            (["--url", "https://anna:s3cret@remit.example.org"], "login"),
            (["--url", "https://127.0.0.1"], "IP address"),
            (["--url", f"{URL}:70000"], "port"),
            (["--listen", "8780"], "--url"),
            (["--url", URL, "--listen", "127.0.0.1"], "port"),
            (["--url", URL, "--listen", "0"], "port"),
            (["--url", URL, "--listen", str(taken.getsockname()[1])], "in use"),
            (["--url", URL, "--listen", str(load_config(admin.home).settings.console.port)], "[console]"),
            (["--url", URL, "--slack", WEBHOOK], "secret"),
            (["--url", URL, "--slack", str(tmp_path / "plain")], "HTTPS"),
            (["--url", URL, "--slack", str(tmp_path / "absent")], "absent"),
        ]:
            refused = admin.remit("up", *options, as_json=False)
            assert refused.code != 0, options
            assert cause in refused.stderr, options
            assert "s3cret" not in refused.stdout + refused.stderr
            assert admin.settings.read_bytes() == before


def test_a_new_url_replaces_earlier_ones_and_names_the_passkeys_that_it_affects(admin):
    old = "https://old.example.org"
    passkeys = [{"id": "a", "public_key": "b", "origin": old}]
    configure(admin.home, console={"public_url": old}, operator={"ben": {"passkeys": passkeys}})
    configure(admin.home, connectors={"enabled": True, "public_url": old})

    notes = " ".join(admin.remit("up", "--url", "HTTPS://Remit.example.org:443/").stderr.split())

    settings = load_config(admin.home).settings
    assert (settings.console.origin(), settings.gateway.issuer, settings.http.url()) == (URL, URL, f"{URL}/mcp")
    assert "invite ben --add-device" in notes
    assert "sign in again" in notes
    assert "olivia" not in notes
    saved = admin.settings.read_bytes()
    assert admin.remit("up", "--url", URL).stderr == ""
    assert admin.settings.read_bytes() == saved


def test_the_webhook_is_stored_privately_and_added_to_the_alerts_once(admin, monkeypatch):
    configure(admin.home, alerts={"notify": ["team"]})
    for url in (f"{WEBHOOK}-old", WEBHOOK):
        monkeypatch.setattr("sys.stdin", io.StringIO(f"\ufeff{url}\r\n"))
        saved = admin.remit("up", "--slack", "-", as_json=False)
        assert "s3cret" not in saved.stdout + saved.stderr + admin.settings.read_text()

    config = load_config(admin.home)
    assert config.settings.alerts.notify == ("team", "slack-alerts")
    assert config.webhook_url("slack-alerts").value == WEBHOOK
    assert (admin.home / "secrets/slack-alerts.url").stat().st_mode & 0o077 == 0
    assert not config.settings.team.is_shared


def test_no_rules_applies_to_the_whole_team(admin):
    admin.remit("up", "--url", URL, "--no-rules")
    admin.remit("up")
    assert load_config(admin.home).settings.team.rules == "none"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "answers", "name"),
    [("", ["../x", "Zoë O'Neil"], "zoe-oneil"), ("--operator anna", [], "anna"), ("--yes", ["ben"], login_name())],
)
def test_the_first_operator_is_named_on_a_terminal(tmp_path, options, answers, name):
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("CREATE TABLE price (id integer PRIMARY KEY)")
    with ExitStack() as cleanup:
        Terminal(tmp_path, cleanup).run(f"remit wrap shop --database shop.db --home home {options}", answers)
    assert list(load_config(tmp_path / "home").settings.operator) == [name]
