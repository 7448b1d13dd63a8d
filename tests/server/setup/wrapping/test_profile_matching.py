"""A profile matches the arguments that it uses and the package's version, and a home can have its own."""

import hashlib
import json
import shutil
import stat
import tarfile
import tomllib

import pytest

from server.configuration.loader import load_config
from server.intents.profiles.package_version import package_version
from server.setup.backup.export_home import _files_needed_by_role
from tests.server.setup.wrapping.profiled import FILES, edit, move, serving, write
from tests.testbeds.third_party.servers import installed, older_server
from tests.testbeds.tools_mcp import Upstream, tool

TEXT = {"type": "string"}
PACKAGE = "@modelcontextprotocol/server-filesystem"
PROFILE = """\
packages = ["tools_mcp.py"]

[tools.dump]
mode = "off"

[tools.missing_here]
mode = "off"

[tools.show]
mode = "read"

[tools.save]
title = "Save ${args.name}"
unknown = "is_error && contains(text, 'EOF')"

[tools.save.current]
tool = "show"
arguments = { name = "${args.name}", context = "${args.context}" }
value = "text"
proposed = "args.text"
"""


def tables(desk, name):
    return tomllib.loads((desk.home / f"intents/{name}.toml").read_text())["tools"]


def notes_of(done):
    assert done.code == 0, done.stdout
    return " ".join(done.document["notes"])


def offered(show=(), save=(), **schema):
    return (
        tool("show", dict.fromkeys(("name", *show), TEXT), **schema),
        tool("save", dict.fromkeys(("name", "text", *save), TEXT)),
        tool("dump", read_only=True),
    )


@pytest.fixture
def upstream(tmp_path):
    return Upstream(tmp_path / "server", *offered())


@pytest.fixture
def profile(desk, upstream):
    desk.modes("first", command=upstream.command)
    (desk.home / "profiles").mkdir()
    (file := desk.home / "profiles/mine.toml").write_bytes(b"\xef\xbb\xbf" + PROFILE.replace("\n", "\r\n").encode())
    return file


async def shown(desk, status):
    return (await desk.asks("approve", status["command_id"], "--show")).stdout


def test_a_profile_in_the_home_suggests_modes_and_is_copied_once(desk, upstream, profile):
    assert desk.modes("notes", command=upstream.command) == {"show": "read", "save": "ask", "dump": "off"}
    written = tables(desk, "notes")
    assert written["save"]["current"]["arguments"] == {"name": "${args.name}"}
    assert written["save"]["current"]["schema"] == written["show"]["schema"]
    assert "keeps your own keys" not in notes_of(desk.wrap("notes", "--yes"))
    assert tables(desk, "notes") == written
    assert "profile suggests turning it off" in notes_of(desk.wrap("notes", "--yes", "--read", "dump"))
    assert desk.modes("plain", "--no-profile", command=upstream.command)["dump"] == "read"
    profile.unlink()
    assert "Removed the mine profile" in notes_of(desk.wrap("notes", "--yes"))
    assert tables(desk, "notes")["save"].keys().isdisjoint({"current", "unknown", "title"})


async def test_more_arguments_still_match_and_an_unknown_one_is_pointed_out(desk, upstream, profile):
    upstream.offer(*offered(show=["context", "format"], save=["context", "append"]))
    await desk.wrapped("notes", command=upstream.command)
    async with desk.serving() as agent:
        known = await shown(desk, await agent.propose("notes_save", {"name": "a", "text": "new", "context": "eu"}))
        unknown = await shown(desk, await agent.propose("notes_save", {"name": "b", "text": "new", "append": "yes"}))
    assert upstream.received()[0]["arguments"] == {"name": "a", "context": "eu"}
    assert ["does not know the argument append" in each for each in (known, unknown)] == [False, True]


@pytest.mark.parametrize(
    ("tools", "reason"),
    [
        (offered(show=["owner"], required=["owner"]), "show also needs the argument owner"),
        (offered(save=["context"]), "show has no argument context"),
        ((offered()[0], tool("save", {"name": TEXT, "content": TEXT})), "save has no argument text"),
        (offered()[1:], "has no tool show"),
    ],
)
def test_a_profile_does_not_fit_a_server_that_lacks_what_it_uses(desk, upstream, profile, tools, reason):
    upstream.offer(*tools)
    assert reason in notes_of(desk.wrap("notes", "--yes", command=upstream.command))
    assert "current" not in tables(desk, "notes")["save"]


def test_a_mistake_in_a_profile_names_the_file_and_the_key(desk, upstream, profile):
    for old, new, expected in [
        ('mode = "off"', 'mdoe = "off"', "tools.dump.mdoe"),
        ('mode = "off"', 'mode = "never"', "tools.dump.mode"),
        ("packages", "package", "unknown key"),
        ('["tools_mcp.py"]', '"tools_mcp.py"', "list of texts"),
        ("[tools.dump]", "[tools.dump", "invalid TOML"),
        ("[tools.dump]", '[[older]]\nbefore = "soon"\n[tools.dump]', "older.1.before"),
        ("title =", 'refuse = [{ when = "args.name ==", message = "No." }]\ntitle =', "tools.save.refuse.1.when"),
        ('value = "text"', 'valeu = "text"', "tools.save.current.valeu"),
    ]:
        profile.write_text(PROFILE.replace(old, new, 1))
        failed = desk.wrap("notes", "--yes", command=upstream.command)
        assert (failed.code != 0, expected in failed.stdout, "mine.toml" in failed.stdout) == (True,) * 3, failed.stdout
    assert not (desk.home / "intents/notes.toml").exists()
    profile.write_text("[")
    assert "profile_invalid" in desk.remit("doctor", "--offline").stdout


def test_backups_and_exports_include_the_homes_profiles(desk, profile, tmp_path):
    backup = tmp_path / "backup.tar.gz"
    assert desk.remit("backup", str(backup), "--allow-unencrypted").code == 0
    with tarfile.open(backup) as archive:
        assert "home/profiles/mine.toml" in archive.getnames()
    assert "profiles/mine.toml" in set(_files_needed_by_role(load_config(desk.home), "worker"))


def test_the_version_comes_from_the_command_or_from_what_npx_has_installed(tmp_path):
    def version(*command):
        return package_version([PACKAGE, "mcp-server-git"], command, tmp_path, {"npm_config_cache": str(tmp_path)})

    cached = tmp_path / "_npx" / hashlib.sha512(PACKAGE.encode()).hexdigest()[:16] / "node_modules" / PACKAGE
    cached.mkdir(parents=True)
    (cached / "package.json").write_text(json.dumps({"name": PACKAGE, "version": "2026.1.14"}))
    npx = str(tmp_path / "bin/npx")
    assert version(npx, "-y", PACKAGE, "x" * 300) == "2026.1.14"
    assert version(npx, "-y", f"{PACKAGE}@2026.7.10") == "2026.7.10"
    assert version("uvx", "--from=mcp-server-git==2025.1.2", "mcp-server-git") == "2025.1.2"
    assert [version(npx, f"{PACKAGE}@latest"), version("docker", "run", "mcp/filesystem")] == ["", ""]


@pytest.mark.services
def test_the_version_comes_from_the_installed_program(tmp_path):
    def version(*command):
        return package_version([PACKAGE, "mcp-server-git"], list(map(str, command)), tmp_path, {})

    assert version(FILES()) == "2026.8.31"
    assert version(shutil.which("node"), older_server("filesystem", "2026.7.10")) == "2026.7.10"
    assert version(installed("mcp-server-git", "mcp-server-git")).startswith("20")


@pytest.mark.slow
@pytest.mark.services
async def test_an_old_filesystem_release_gets_no_edit_that_it_would_change_and_warns_of_permissions(desk, tmp_path):
    (notes := tmp_path / "notes").mkdir()
    for name, permissions in (("run.sh", 0o644), ("private.md", 0o600)):
        (notes / name).write_text("old\n")
        (notes / name).chmod(permissions)
    script, private = notes / "run.sh", notes / "private.md"
    await desk.wrapped("files", command=[older_server("filesystem", "2026.1.14"), notes])
    assert "server_outdated" in (await desk.asks("doctor", "--offline")).stdout
    async with serving(desk) as agent:
        for text in ("echo $$ > pid", "grep 'x$' log", "$&", "$`"):
            assert (await agent.propose(*edit(script, "old", text)))["code"] == "call_refused"
        ordinary = await agent.propose(*edit(script, "old", "echo $1 $HOME 5$"))
        new = await agent.propose(*write(notes / "new.md", "$$"))
        calls = [move(private, notes / "moved.md"), write(notes / "moved.md", "new")]
        listed = [{"tool": f"propose_{name}", "arguments": arguments} for name, arguments in calls]
        plan = await agent.settled(await agent.send("propose_plan", {"title": "Move", "calls": listed}))
        warned = [await agent.propose(*call) for call in (edit(private, "old", "new"), write(private, "new"))]
        screens = [await shown(desk, each) for each in (ordinary, new, plan, *warned)]
        assert ["permissions" in each.replace(str(tmp_path), "") for each in screens] == [False, False, *[True] * 3]
        for each in (ordinary, plan):
            await agent.desk.approve(each)
            assert (await agent.settled(each))["state"] == "SUCCESS"
    assert script.read_text() == "echo $1 $HOME 5$\n"
    assert stat.S_IMODE((notes / "moved.md").stat().st_mode) != 0o600


@pytest.mark.slow
@pytest.mark.services
def test_an_upgrade_of_the_server_removes_the_precautions(desk, tmp_path):
    (notes := tmp_path / "notes").mkdir()
    older = notes_of(desk.wrap("files", "--yes", command=[older_server("filesystem", "2026.7.10"), notes]))
    assert ("release 2026.7.10" in older, "Upgrade it" in older) == (True, True)
    assert tables(desk, "files")["edit_file"].keys() & {"refuse", "warn"} == {"warn"}
    assert "Upgrade" not in notes_of(desk.wrap("files", "--yes", command=[FILES(), notes]))
    assert [name for name, table in tables(desk, "files").items() if table.keys() & {"refuse", "warn"}] == []
    assert "Without read_media_file" in notes_of(desk.wrap("files", "--yes", "--off", "read_media_file"))
    assert tables(desk, "files")["write_file"]["current"]["probes"].keys() == {"listing", "info"}


@pytest.mark.slow
@pytest.mark.services
def test_an_old_memory_release_gets_its_reads_and_advice(desk):
    done = desk.wrap("memory", "--yes", command=[older_server("memory", "2026.1.26")])
    assert "release 2026.1.26" in notes_of(done)
    written = tables(desk, "memory")
    assert (written["read_graph"]["mode"], "ENOSPC" in written["create_entities"]["rejected"]) == ("read", True)
