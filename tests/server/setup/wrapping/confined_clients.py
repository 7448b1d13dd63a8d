"""Installs Remit in a client, and reads what that did to the client's settings."""

from pathlib import Path

from server.configuration.loader import load_config
from server.doctor.confinement import check_confinement
from server.setup.clients.servers import ClientFile
from tests.support.desk import Desk

SETTINGS = {"claude-code": "~/.claude/settings.json", "codex": "~/.codex/config.toml"}


def new_home(path):
    desk = Desk(path)
    assert desk.remit("init", "--operator", "olivia").code == 0
    return desk


def issue(desk, client, *options):
    """Return what was done to the client's settings."""
    done = desk.remit("token", "issue", "--agent", "writer", "--intent", "publish", "--for", client, *options)
    assert done.code == 0, done.stderr
    return done.document.get("confinement")


def notes(outcome):
    return "\n".join(outcome["notes"])


def file_of(client):
    return Path(SETTINGS[client]).expanduser()


def settings(client="claude-code"):
    return ClientFile(file_of(client)).document


def findings(desk):
    return [(each.code, each.detail) for each in check_confinement(load_config(desk.home))]
