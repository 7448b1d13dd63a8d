"""A moved server keeps its folders and its sign-in's limits, and does not depend on the shell that moved it."""

import asyncio
import json
import re
import shutil
import sys
from pathlib import Path
from unittest import mock
from urllib.parse import parse_qs, urlsplit

import pytest
from mcp.shared.auth import OAuthClientInformationFull

from server.exits import CommandFailed
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.client_entry import resolve_entry
from server.setup.wrapping.hidden_home import try_hiding
from server.setup.wrapping.install import check_home_is_private
from tests.server.setup.wrapping.client_account import new_account  # noqa: F401 (a fixture)
from tests.support.intents.mcp_servers import hosted as hosted
from tests.support.intents.mcp_servers import visit
from tests.support.services import free_port
from tests.testbeds.third_party.servers import installed


def script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


def install_node(account, version):
    """An `npx` that needs the interpreter of its own version, as nvm installs it."""
    folder = account.top / f"anna/.nvm/versions/node/{version}/bin"
    script(folder / "nvm-node", f'#!/bin/sh\necho {version} > "{account.top}/ran"\nshift\nexec "$@"\n')
    script(folder / "npx", "#!/usr/bin/env nvm-node\n")
    return folder


@pytest.mark.parametrize("form", ["npx", "global package", "shell"])
def test_a_server_outlives_the_shell_the_folder_and_the_node_of_its_move(account, monkeypatch, form):
    old = install_node(account, "v20.9.0")
    script(account.top / "anna/packages/server", "#!/usr/bin/env nvm-node\n")
    program, *arguments = {
        "npx": ["npx"],
        "global package": [str(account.top / "anna/packages/server")],
        "shell": ["sh", "-c", 'exec npx "$@"', "sh"],
    }[form]
    entry = {"command": program, "args": [*arguments, *account.upstream.command]}
    account.write({"~/claude_desktop_config.json": {"mcpServers": {"web": entry}}})
    monkeypatch.setenv("PATH", f"{old}:/usr/bin:/bin")
    assert account.move("~/claude_desktop_config.json")["status"] == "moved"

    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    monkeypatch.chdir(account.top)
    shutil.rmtree(account.top / "project")
    assert account.desk.remit("wrap", "web", "--yes").code == 0
    shutil.rmtree(old.parent)
    for version in ("v22.9.0", "v22.11.0"):
        install_node(account, version)
    assert account.desk.remit("wrap", "web", "--yes").code == 0
    assert (account.top / "ran").read_text() == "v22.11.0\n"


@pytest.mark.services
@pytest.mark.parametrize(("given", "served"), [([], "work/app"), (["work"], "work/app"), (["notes"], "notes")])
async def test_the_filesystem_server_gets_no_folder_beyond_its_entry_and_its_root(account, monkeypatch, given, served):
    for name in ("work/app", "notes"):
        (account.top / name).mkdir(parents=True)
    program = str(installed("mcp-servers", "mcp-server-filesystem"))
    entry = {"command": program, "args": [str(account.top / name) for name in given]}
    account.write({"~/.claude.json": {"mcpServers": {"files": entry}}})
    if not given:
        monkeypatch.chdir(account.top)
        assert "root" in (await asyncio.to_thread(account.move, "claude-code"))["reason"]
    monkeypatch.chdir(account.top / "work/app")
    result = await asyncio.to_thread(account.move, "claude-code")
    assert [note for note in result["notes"] if "root" in note and str(account.top / served) in note]
    async with account.desk.serving() as agent:
        listed = await agent.read("files_list_allowed_directories")
    assert f'Allowed directories:\\n{account.top / served}"' in json.dumps(listed)


async def test_a_sign_in_keeps_the_scopes_the_client_and_the_redirect_url(account, hosted, monkeypatch):
    port = free_port()
    redirect = f"http://localhost:{port}/callback"
    hosted.clients["mine"] = OAuthClientInformationFull(
        client_id="mine", redirect_uris=[redirect], scope="read admin", token_endpoint_auth_method="none"
    )
    pages = []
    monkeypatch.setattr("webbrowser.open", lambda page: (pages.append(page), visit(page)))
    oauth = {"clientId": "mine", "callbackPort": port, "scopes": "read"}
    account.write({"~/.claude.json": {"mcpServers": {"web": {"type": "http", "url": hosted.url, "oauth": oauth}}}})
    assert "--client-id mine --scope read" in (await asyncio.to_thread(account.move, "claude-code"))["reason"]
    with mock.patch("server.setup.wrapping.client_source.sys", wraps=sys, **{"stdin.isatty.return_value": True}):
        assert (await asyncio.to_thread(account.move, "claude-code"))["status"] == "moved"
    asked = parse_qs(urlsplit(pages[0]).query)
    assert [asked[key] for key in ("client_id", "scope", "redirect_uri")] == [["mine"], ["read"], [redirect]]
    assert list(hosted.clients) == ["mine"]

    account.write({"~/.codex/config.toml": f'[mcp_servers.web]\nurl = "{hosted.url}"\nscopes = ["profile"]\n'})
    assert "--scope profile" in (await asyncio.to_thread(account.move, "codex"))["reason"]


@pytest.mark.parametrize("is_moved", [True, False])
async def test_a_fixed_header_goes_with_a_sign_in_and_only_to_the_mcp_server(account, hosted, monkeypatch, is_moved):
    desk = account.desk
    if is_moved:
        entry = {"type": "http", "url": hosted.url, "headers": {"X-Readonly": "true"}}
        account.write({"~/.claude.json": {"mcpServers": {"web": entry}}})
        assert "--header-env X-Readonly=" in (await asyncio.to_thread(account.move, "claude-code"))["reason"]
        with mock.patch("server.setup.wrapping.client_source.sys", wraps=sys, **{"stdin.isatty.return_value": True}):
            assert (await asyncio.to_thread(account.move, "claude-code"))["status"] == "moved"
    else:
        monkeypatch.setenv("VALUE", "true")
        words = ("wrap", "web", "--url", hosted.url, "--yes", "--header-env")
        assert "--sign-in" in (await desk.asks(*words, "X-Readonly=VALUE")).stdout
        assert (await desk.asks(*words, "authorization=VALUE", "--sign-in")).code == 2
        assert (await desk.asks(*words, "X-Readonly=VALUE", "--sign-in")).code == 0
    hosted.requests[:] = [each for each in hosted.requests if each[0] != "/mcp"]
    assert (await desk.asks("sign-in", "web")).code == 0
    async with desk.serving() as agent:
        assert "read with" in (await agent.read("web_list_notes"))["untrusted"]["text"]
    received = hosted.requests
    assert {path for path, headers in received if b"x-readonly" in headers} == {"/mcp"}
    assert all(b"x-readonly" in headers for path, headers in received if path == "/mcp")


async def test_a_url_that_is_given_again_keeps_its_headers(account, hosted, monkeypatch):
    desk = account.desk
    monkeypatch.setenv("VALUE", "true")
    words = ("wrap", "web", "--yes", "--url")
    first = await desk.asks(*words, f"{hosted.url}?mode=read", "--sign-in", "--header-env", "X-Readonly=VALUE")
    assert first.code == 0
    assert (await desk.asks(*words, hosted.url)).error == "not_confirmed"
    hosted.requests.clear()
    assert (await desk.asks(*words, f"{hosted.url}?mode=read")).code == 0
    async with desk.serving() as agent:
        assert "read with" in (await agent.read("web_list_notes"))["untrusted"]["text"]
    assert {path for path, headers in hosted.requests if b"x-readonly" in headers} == {"/mcp"}


async def test_a_server_that_is_already_signed_in_gains_a_fixed_header(account, hosted, monkeypatch):
    desk = account.desk
    monkeypatch.setenv("VALUE", "true")
    assert (await desk.asks("wrap", "web", "--url", hosted.url, "--yes")).code == 0
    assert (await desk.asks("sign-in", "web")).code == 0
    added = await desk.asks(
        "wrap", "web", "--url", hosted.url, "--sign-in", "--header-env", "X-Readonly=VALUE", "--yes"
    )
    assert added.code == 0, added.stdout
    hosted.requests.clear()
    async with desk.serving() as agent:
        assert "read with" in (await agent.read("web_list_notes"))["untrusted"]["text"]
    assert {path for path, headers in hosted.requests if b"x-readonly" in headers} == {"/mcp"}


COMMENTED = {
    "~/.cursor/mcp.json": """{
  "mcpServers": {
    // CAREFUL
    /* It has
       real data. */
    "production": {"command": PROGRAM, "args": [ARGUMENTS, "a//b"]}, // the shop
    // Safe to break
    "staging": {"command": PROGRAM, "args": [ARGUMENTS]} // the copy
  }
}
""",
    "~/.codex/config.toml": """# CAREFUL
[mcp_servers.production]
command = PROGRAM
args = [ARGUMENTS, "a"]

# Safe to break
[mcp_servers.staging]
command = PROGRAM
args = [ARGUMENTS]
""",
}


@pytest.mark.parametrize("path", COMMENTED)
@pytest.mark.parametrize("names", [["production"], ["staging"], ["production", "staging"], ["staging", "production"]])
def test_comments_leave_and_return_with_their_servers(account, path, names):
    program, *arguments = map(json.dumps, account.upstream.command)
    text = COMMENTED[path].replace("PROGRAM", program).replace("ARGUMENTS", ", ".join(arguments))
    account.write({path: text})
    file = Path(path).expanduser()
    for name in names:
        assert account.move(str(file), name, "--yes")["status"] == "moved"
    assert ("CAREFUL" in file.read_text()) == ("production" not in names)
    assert account.desk.remit("unwrap", "--all", "--yes").code == 0
    if len(names) == 1:
        assert file.read_text() == text
    assert re.search(r"CAREFUL\n(.*\n.*\*/\n)?.*production", file.read_text())
    assert re.search(r"Safe to break\n.*staging", file.read_text())


@pytest.mark.parametrize(
    ("path", "content", "redirect", "unsupported"),
    [
        (
            "config.toml",
            'mcp_oauth_callback_port = 5555\n[mcp_servers.s]\nurl = "https://example.org"\nscopes = ["a", "b"]\n'
            'oauth.client_id = "id"',
            "http://127.0.0.1:5555/callback",
            (),
        ),
        (
            "settings.json",
            '{"mcpServers": {"s": {"httpUrl": "https://example.org", "oauth": {"enabled": true, "clientId": "id", '
            '"scopes": ["a", "b"], "redirectUri": "http://localhost:1/x", "audiences": ["api"]}}}}',
            "http://localhost:1/x",
            ("audiences",),
        ),
        (
            "opencode.json",
            '{"mcp": {"s": {"type": "remote", "url": "https://example.org", '
            '"oauth": {"clientId": "{env:ID}", "scope": "a b"}}}}',
            "http://127.0.0.1:19876/mcp/oauth/callback",
            (),
        ),
        (
            "opencode.json",
            '{"mcp": {"servers": {"s": {"type": "remote", "url": "https://example.org", '
            '"oauth": {"client_id": "id", "scope": "a b", "callback_port": 3118}}}}}',
            "http://127.0.0.1:3118/callback",
            (),
        ),
    ],
)
def test_each_client_has_its_own_oauth_keys(account, monkeypatch, path, content, redirect, unsupported):
    monkeypatch.setenv("ID", "id")
    account.write({path: content})
    file = ClientFile(Path(path))
    sign_in = resolve_entry(file, file.entries()[0]).sign_in
    assert (sign_in.client_id, sign_in.options) == ("id", {"scope": "a b", "redirect_url": redirect})
    assert sign_in.unsupported == unsupported


@pytest.mark.parametrize(
    "mount", ["--mount type=bind,src={},dst=/data", "--mount=source={},target=/x", "-v {}:/data:ro", "--volume={}:/x"]
)
def test_a_container_cannot_mount_the_home(tmp_path, mount):
    home = tmp_path / "anna/remit"
    home.mkdir(parents=True)

    def command(folder):
        return ["docker", "run", "-i", *mount.format(folder).split(), "image"]

    for refused in (command(home.parent), command(home / "secrets"), ["sh", "-c", " ".join(command(home.parent))]):
        with pytest.raises(CommandFailed):
            check_home_is_private(home, refused)
    check_home_is_private(home, allowed := command(tmp_path / "anna/notes"))
    assert try_hiding(home, allowed, [], tmp_path, mock.Mock())[0] == {}
