"""The command line: exit codes, JSON, errors in one line, and nothing it need not load."""

import stat
import subprocess
import sys
from pathlib import Path

import pytest

from tests.system.e2e.world import COMMAND_MAX_S, Home, environment, served

WITHOUT_HOME = ("connect", "join", "header", "check", "operator")
"""They run where an agent runs, or whoever was handed a proof, or is to become an operator."""


def test_home_is_accessible_only_to_its_owner_except_for_public_keys(home: Home) -> None:
    open_ = {path for path in home.path.rglob("*") if stat.S_IMODE(path.stat().st_mode) & 0o077}
    assert open_ == {home.path / "keys" / "jwks.json", home.path / "checkpoints" / "journal.pub"}  # public keys
    assert stat.S_IMODE(home.path.stat().st_mode) == 0o700


def test_init_refuses_to_overwrite_an_existing_home(home: Home) -> None:
    before = (home.path / "remit.toml").read_bytes()
    again = home.remit("init")
    assert (again.code, again.document["error"]["code"]) == (1, "home_exists")
    assert (home.path / "remit.toml").read_bytes() == before


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (("no-such-command",), 2),
        (("status",), 2),
        (("token", "issue", "--agent", "Not A Name"), 2),
        (("token", "issue", "--agent", "writer", "--ttl", "2h"), 2),
        (("freeze", "on", "--scope", "everything"), 2),
        (("freeze", "on", "--scope", "site:no-such-site"), 2),
        (("freeze", "on", "--scope", "system:no-such-system"), 2),
        (("freeze", "on", "--scope", "tenant:no-such-tenant"), 2),
        (("freeze", "on", "--scope", "command:cmd_x"), 2),
        (("freeze", "on", "--scope", "site:"), 2),
        (("freeze", "on", "--all", "--scope", "site:blog"), 2),
        (("freeze", "off", "--scope", "site:no-such-site"), 2),
        (("hold", "cmd_x"), 1),
        (("resume", "cmd_x"), 1),
        (("token", "issue", "--agent", "writer", "--site", "no-such-site"), 1),
        (("token",), 2),
        (("review", "rule", "rev_x", "perhaps"), 2),
        (("status", "cmd_01kb9zq3m4n5p6q7r8s9t0v1w2"), 1),
        (("review", "show", "rev_x"), 1),
        (("artifact", "get", "artifact://sha256/" + "0" * 64), 1),
        (("cancel", "cmd_x", "--operator", "nobody"), 4),
    ],
)
def test_an_error_is_one_line_with_its_exit_code(untouched: Home, arguments: tuple[str, ...], code: int) -> None:
    done = untouched.remit(*arguments)
    assert done.code == code
    assert done.document["error"]["message"]
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize("words", [(), ("token",)])
def test_cli_group_without_a_subcommand_shows_its_help(words: tuple[str, ...]) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "server", *words],
        env=environment(),
        capture_output=True,
        text=True,
        timeout=COMMAND_MAX_S,
    )
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith(" ".join(("Usage: remit", *words)))
    assert "<U+" not in done.stderr


def test_missing_home_error_suggests_remit_init(tmp_path: Path) -> None:
    done = Home(tmp_path / "nothing").forked("ls", as_json=False)
    assert (done.code, done.stdout) == (1, "")
    assert "remit init" in done.stderr


def test_serve_without_a_home_writes_nothing_to_stdout(tmp_path: Path) -> None:
    home = Home(tmp_path / "nothing")
    with served(home) as server:
        code, log = server.ended(COMMAND_MAX_S)
        assert server.process.stdout is not None
        assert (code, server.process.stdout.read()) == (1, b"")
        assert "remit init" in log


def test_content_is_stored_and_read_back_by_hash_and_by_name(home: Home, tmp_path: Path) -> None:
    (tmp_path / "a.md").write_text("# Water")
    put = home.remit("artifact", "put", str(tmp_path / "a.md"), "--name", "article/0028/v1").document
    for ref in (put["ref"], put["name"]):
        assert home.remit("artifact", "get", ref, "--out", str(tmp_path / "b.md")).code == 0
        assert (tmp_path / "b.md").read_text() == "# Water"
    (tmp_path / "a.md").write_text("# Other")
    taken = home.remit("artifact", "put", str(tmp_path / "a.md"), "--name", "article/0028/v1")
    assert taken.document["error"]["code"] == "name_taken"


def test_decision_enforces_its_token_budget_and_can_be_closed(home: Home) -> None:
    dec = home.remit("access", "open", "--agent", "writer", "--tokens", "1").document["decision_id"]
    assert home.issue("--access", dec)["decision_id"] == dec
    spent = home.remit("token", "issue", "--agent", "writer", "--access", dec)
    assert (spent.code, spent.document["error"]["code"]) == (4, "budget_exhausted")
    assert home.remit("access", "close", dec).code == 0
    assert home.remit("access", "show", dec).document["open"] is False


def test_token_inspect_does_not_print_the_token(home: Home) -> None:
    issued = home.issue()
    shown = home.remit("token", "inspect", str(home.token))
    assert shown.document["token_id"] == issued["token_id"]
    assert home.token.read_text().strip() not in shown.stdout
    assert stat.S_IMODE(home.token.stat().st_mode) == 0o600
    assert [row["jti"] for row in home.remit("token", "ls").document["tokens"]] == [issued["token_id"]]


def test_ls_does_not_import_protocol_migration_or_adapter_packages(untouched: Home) -> None:
    source = "import sys; from server.cli.main import run; assert run(sys.argv[1:]) == 0; print(*sys.modules)"
    words = [sys.executable, "-c", source, "ls", "--home", str(untouched.path), "--json"]
    loaded = subprocess.check_output(words, env=environment(), timeout=COMMAND_MAX_S, text=True).split()
    assert "sqlalchemy" in loaded
    assert not {"mcp", "alembic", "httpx"} & set(loaded)


def test_every_command_has_help_and_accepts_json_and_home_options() -> None:
    from server.cli.main import app

    groups = {info.name: info.typer_instance for info in app.registered_groups}
    listed = [*app.registered_commands, *(c for group in groups.values() for c in group.registered_commands)]  # type: ignore[union-attr]  # groups are Typers here
    for command in listed:
        assert command.callback is not None
        assert command.callback.__doc__, command.name
        known = {"as_json"} if command.name in WITHOUT_HOME else {"home", "as_json"}
        assert known <= command.callback.__annotations__.keys(), command.name
