"""A wrapped server cannot use Remit's home, and keeps the rest of the file system."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from _remit import hide_home
from server.setup.wrapping import hidden_home
from tests.support.availability import unavailable
from tests.testbeds.third_party.servers import installed
from tests.testbeds.tools_mcp import Upstream, tool

NOBODY = 65534
PROBE = {
    "read the home": "cat home/secret",
    "read through a link": "cat link/secret",
    "read through /proc": 'cat "/proc/$PPID/root$PWD/home/secret"',
    "write the home": "echo x > home/new",
    "use a data folder": "echo x > data/a && mkdir data/b && mv data/a data/b/ && cat data/b/a",
    "install a package": "mkdir -p ~/.npm/_npx ~/.cache/uv",
    "use a temporary file": "mktemp && rm $(mktemp)",
    "create a file beside the home": "echo x > beside",
}


@pytest.fixture(autouse=True)
def landlock():
    if not hide_home.is_supported():
        unavailable("this system has no Landlock")


@pytest.mark.parametrize(("method", "user"), [("mount", None), ("rules", None), ("auto", NOBODY)])
def test_only_the_home_is_out_of_reach(method, user):
    if os.geteuid() != 0 and method != "rules":
        unavailable("only root can always mount and change its user")
    with tempfile.TemporaryDirectory() as name:
        folder, allowed = Path(name), set()
        script = folder / "launcher.py"
        script.write_bytes(Path(hide_home.__file__).read_bytes())
        setup = "mkdir home data && echo x > home/secret && ln -s home link"
        if user:
            os.chown(folder, user, user)
        options = {
            "cwd": folder,
            "user": user,
            "group": user,
            "env": {"HOME": name, "TMPDIR": name, "PATH": os.defpath},
        }
        subprocess.run(["sh", "-c", setup], check=True, **options)
        python = "/usr/bin/python3" if user else sys.executable
        for action, line in PROBE.items():
            command = [python, "-I", "-S", script, method, folder / "home", "sh", "-c", line]
            if subprocess.run(command, capture_output=True, **options).returncode == 0:
                allowed.add(action)
        assert (folder / "home/secret").exists()
    assert allowed - {"create a file beside the home"} == set(list(PROBE)[4:7])
    assert method == "auto" or ("create a file beside the home" in allowed) == (method == "mount")


@pytest.mark.services
async def test_a_new_server_that_is_given_the_home_still_cannot_read_it(desk, tmp_path):
    (tmp_path / "notes").mkdir()
    (tmp_path / "notes/a.txt").write_text("plums")
    await desk.wrapped("first", command=Upstream(tmp_path / "server", tool("save")).command)
    server = [installed("mcp-servers", "mcp-server-filesystem"), tmp_path]
    await desk.wrapped("files", "--trust-folder", command=server)
    if not hidden_home._can_mount(desk.home):
        unavailable("this system forbids mount namespaces")
    async with desk.serving() as agent:
        assert "plums" in json.dumps(await agent.read("files_read_text_file", path=str(tmp_path / "notes/a.txt")))
        assert "issuer" not in json.dumps(await agent.read("files_read_text_file", path=str(desk.settings)))


def test_wrap_says_when_it_cannot_hide_the_home(desk, tmp_path, monkeypatch):
    command = Upstream(tmp_path / "server", tool("save")).command

    def is_hidden(name, *words, command=command):
        notes = " ".join(desk.wrap(name, "--yes", *words, command=command).document["notes"])
        hidden = "hide_home = true" in (desk.home / f"intents/{name}.toml").read_text()
        assert ("can read Remit's home" in notes) != hidden
        return hidden

    assert is_hidden("plain")
    assert not is_hidden(
        "plain", "--replace-settings", command=["sh", "-c", 'cat "$0" >&2 && exec "$@"', desk.settings, *command]
    )
    monkeypatch.setattr(hidden_home, "_can_mount", lambda home: False)
    assert is_hidden("folder_beside", "--env", f"DATA_DIR={tmp_path}/server")
    assert not is_hidden("file_beside", "--env", f"DATA_FILE={tmp_path}/memory.json")
    monkeypatch.setattr(hide_home, "is_supported", lambda: False)
    assert not is_hidden("elsewhere")
    ways = desk.remit("doctor", "--offline").document["symptoms"]
    assert {"server_sees_home", "hide_home_unsupported"} <= {each["code"] for each in ways}
