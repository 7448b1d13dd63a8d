"""Setup commands leave alone the secrets that other settings use."""

import json
import os
import tomllib
from unittest import mock

import pytest

from server.cli.people.phone import _configure
from server.cli.run.shared_server.saving import _save_webhook
from server.configuration.loader import load_config
from server.configuration.sso_sections import SsoSection
from server.setup.backup.move_to_postgresql import _append_database_config
from server.setup.wrapping.install import install_connector
from server.sso.setup import save_section, turn_off
from tests.support.connectors import connector_home

THEIRS = "their-secret\n"
DESCRIPTION = {
    "openapi": "3.0.0",
    "info": {"title": "API", "version": "1"},
    "paths": {"/me": {"get": {"operationId": "getMe", "responses": {"200": {"description": "OK"}}}}},
}
GITHUB = '[github]\nowner = "acme"\nrepo = "blog"\ntoken_file = "{}"\n'
SITE = '[site.blog]\nurl = "https://blog.example.org"\nuser = "remit"\npassword_env = "BLOG"\n'
LIST = '[notify.ops]\nformat = "slack"\nurl_file = "{}"\n'
USERS = {
    "the archive": ("github", GITHUB.format("secrets/github.token")),
    "a nested table": (
        "cloudflare",
        f'{SITE}[site.blog.cloudflare]\nzone = "{"0" * 32}"\ntoken_file = "secrets/cloudflare.token"\n',
    ),
    "an absolute path": ("tracker", LIST.format("{home}/keys/../secrets/tracker.token")),
    "a link": ("tracker", LIST.format("link")),
    "a database URL": ("tracker", '[publications]\nurl = "postgresql://db/a?passfile={home}/secrets/tracker.token"\n'),
}


@pytest.fixture
def desk(tmp_path):
    return connector_home(tmp_path / "home")


def add_settings(desk, text):
    desk.settings.write_text(f"{desk.settings.read_text()}\n{text.replace('{home}', str(desk.home))}")


def add_secret(desk, name):
    file = desk.home / name
    file.touch(mode=0o600)
    file.write_text(THEIRS)
    return file


def wrap(desk, name, token):
    """Wrap an API, and return the file of its token."""
    description = desk.home.parent / "api.json"
    description.write_text(json.dumps(DESCRIPTION))
    options = ("--openapi", str(description), "--url", "http://127.0.0.1:1", "--bearer-env", "API_TOKEN", "--yes")
    with mock.patch.dict(os.environ, API_TOKEN=token):
        done = desk.remit("wrap", name, *options)
    assert done.code == 0, done.stdout
    return desk.home / tomllib.loads(desk.settings.read_text())["intent"][name]["token_file"]


def unwrap(desk, name):
    done = desk.remit("unwrap", name, "--yes")
    assert done.code == 0, done.stdout


@pytest.mark.parametrize("user", USERS)
def test_wrapping_rotating_and_unwrapping_keep_a_secret_with_the_same_name(desk, user):
    name, settings = USERS[user]
    theirs = add_secret(desk, f"secrets/{name}.token")
    (desk.home / "link").symlink_to(theirs)
    add_settings(desk, settings)

    own = wrap(desk, name, "first-token")
    assert (theirs.read_text(), own.read_text()) == (THEIRS, "first-token\n")
    assert wrap(desk, name, "second-token") == own
    assert (theirs.read_text(), own.read_text()) == (THEIRS, "second-token\n")
    unwrap(desk, name)
    assert (theirs.read_text(), own.exists()) == (THEIRS, False)


@pytest.mark.parametrize("user", USERS)
@pytest.mark.parametrize("rotates", [False, True])
def test_a_servers_own_secret_stays_once_something_else_uses_it(desk, user, rotates):
    name, settings = USERS[user]
    shared = wrap(desk, name, "first-token")
    (desk.home / "link").symlink_to(shared)
    add_settings(desk, settings)

    if rotates:
        assert wrap(desk, name, "second-token").read_text() == "second-token\n"
    unwrap(desk, name)
    assert shared.read_text() == "first-token\n"


def test_a_token_is_not_put_where_another_system_would_read_it(desk):
    add_settings(desk, GITHUB.format("secrets/github.token"))
    wrap(desk, "github", "first-token")
    assert not (desk.home / "secrets/github.token").exists()


def test_a_secret_that_another_servers_file_names_stays(desk):
    shared = wrap(desk, "tracker", "first-token")
    wrap(desk, "other", "other-token")
    file = desk.home / "intents/other.toml"
    file.write_text(file.read_text().replace("\nbearer = ", f'\nheaders = {{ X-Key-File = "{shared}" }}\nbearer = '))
    unwrap(desk, "tracker")
    assert shared.read_text() == "first-token\n"


def wrap_a_database_twice(desk):
    settings = {"url": "postgresql://db.example.org/shop", "reader": "remit", "read_only": True}
    install_connector(desk.home, "shop", "database", settings, {"reader_password": "new-password"})
    install_connector(desk.home, "shop", "database", settings, {"reader_password": None})


def set_and_remove_a_webhook(desk):
    assert desk.remit("token", "issue", "--agent", "writer", "--query-only").code == 0
    for words in (("set", "writer", "https://hooks.example.org/a"), ("remove", "writer")):
        done = desk.remit("webhook", *words)
        assert done.code == 0, done.stdout


def turn_sign_on_on_and_off(desk):
    add_settings(desk, '[team]\nurl = "https://remit.example.org"\n')
    save_section(load_config(desk.home), SsoSection(issuer="https://id.example.org", client_id="remit"), "new-secret")
    assert (desk.home / load_config(desk.home).settings.sso.client_secret_file).read_text() == "new-secret"
    turn_off(load_config(desk.home))


def add_a_bot(desk):
    wrap(desk, "tracker", "first-token")
    refused = desk.remit("bot", "add", "sync", "--system", "tracker")
    assert "clients/sync.pem" in refused.document["error"]["message"]


SETUPS = {
    "secrets/shop.reader_password": wrap_a_database_twice,
    "secrets/webhook-writer.url": set_and_remove_a_webhook,
    "secrets/sso-client.secret": turn_sign_on_on_and_off,
    "clients/sync.pem": add_a_bot,
    "secrets/slack-alerts.url": lambda desk: _save_webhook(load_config(desk.home), "https://hooks.example.org/a"),
    "secrets/phone-olivia.url": lambda desk: _configure(
        load_config(desk.home), "olivia", "https://remit.example.org", "https://ntfy.example.org"
    ),
    "secrets/database.url": lambda desk: _append_database_config(load_config(desk.home), "postgresql://a:b@db/remit"),
}


@pytest.mark.parametrize("name", SETUPS)
def test_other_setups_keep_a_file_that_is_in_use(desk, name):
    (desk.home / "clients").mkdir()
    theirs = add_secret(desk, name)
    add_settings(desk, LIST.format(name))
    SETUPS[name](desk)
    assert theirs.read_text() == THEIRS
