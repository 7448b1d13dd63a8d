"""Setup errors give the cause and the fix in terms of the user's input."""

import ctypes
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from server.app import SystemClock, UlidGenerator
from server.setup.installing.init_home import create_home
from tests.support.desk import OPERATOR, Desk, Finished
from tests.system.e2e.world import environment

OVERRIDES: tuple[int, ...] = (1, 2)
"""CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH: with them root ignores modes (capabilities(7))."""


def obey_modes() -> None:
    """In the child: as a user for whom modes count, whoever runs the tests (prctl(2), PR_CAPBSET_DROP)."""
    for capability in OVERRIDES:
        ctypes.CDLL(None).prctl(24, capability, 0, 0, 0)


def ordinary(*words: str) -> Finished:
    """A command of an ordinary user."""
    done = subprocess.run(
        [sys.executable, "-m", "server", *words, "--json"],
        env=environment(),
        preexec_fn=obey_modes,
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=90,
    )
    return Finished(done.returncode, done.stdout, done.stderr)


@pytest.mark.parametrize(
    "words", [("status", "caf\udce9"), ("token", "inspect", "a" * 300), ("ls", "--agent", "\udcff")]
)
def test_undecodable_or_overlong_arguments_are_refused_with_a_message(desk: Desk, words: tuple[str, ...]) -> None:
    refused = desk.remit(*words)
    assert refused.code in (2, 4)
    assert refused.document["error"]["message"]


def test_keys_and_secrets_are_not_committed_by_accident(desk: Desk) -> None:
    if shutil.which("git") is None:
        pytest.skip("git is not installed")
    subprocess.run(["git", "init", "-q"], cwd=desk.home.parent, check=True)
    seen = subprocess.run(["git", "status", "--porcelain"], cwd=desk.home.parent, check=True, capture_output=True)
    assert seen.stdout == b""


def test_unwritable_home_is_reported(desk: Desk) -> None:
    for path in (*desk.home.rglob("*"), desk.home):
        path.chmod(0o500 if path.is_dir() else 0o400)
    try:
        refused = ordinary("ls", "--home", str(desk.home))
        examined = ordinary("doctor", "--offline", "--home", str(desk.home))
    finally:
        for path in (desk.home, *desk.home.rglob("*")):
            path.chmod(0o700 if path.is_dir() else 0o600)
    assert (refused.code, refused.error) == (1, "store_unusable")
    assert "cannot be written by this user" in refused.document["error"]["message"]
    assert "write access" in refused.document["error"]["fix"]
    codes = {symptom["code"] for symptom in examined.document["symptoms"]}
    assert (examined.code, "home_not_writable" in codes) == (1, True)


def test_init_error_shows_the_home_path_as_it_was_typed(tmp_path: Path) -> None:
    tmp_path.chmod(0o500)
    refused = ordinary("init", "--home", str(tmp_path / "home"))
    tmp_path.chmod(0o700)
    assert (refused.code, refused.error) == (1, "home_unusable")
    assert str(tmp_path / "home") in refused.document["error"]["message"]
    assert ".home." not in refused.stdout
    assert os.listdir(tmp_path) == []


@pytest.mark.behaviour("incident.43")
@pytest.mark.parametrize("reached", ["inst", "inc"])
def test_interrupted_init_leaves_no_files_and_can_be_retried(tmp_path: Path, reached: str) -> None:
    """After its keys, and after its settings."""

    class Interrupted(UlidGenerator):
        def new(self, prefix: str) -> str:
            if prefix == reached:
                raise KeyboardInterrupt
            return super().new(prefix)

    with pytest.raises(KeyboardInterrupt):
        create_home(tmp_path / "home", clock=SystemClock(), ids=Interrupted(), operator=OPERATOR)
    assert os.listdir(tmp_path) == []
    create_home(tmp_path / "home", clock=SystemClock(), ids=UlidGenerator(), operator=OPERATOR)
    assert os.listdir(tmp_path) == ["home"]
    assert Desk(tmp_path / "home").remit("ls").code == 0


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("token", "inspect", "nowhere/token"), "nowhere/token does not exist"),
        (("token", "inspect", "."), ". is not a regular file"),
    ],
)
def test_unusable_file_error_gives_the_cause_and_a_fix(desk: Desk, words: tuple[str, ...], said: str) -> None:
    refused = desk.remit(*words)
    assert refused.code == 4
    assert said in refused.document["error"]["message"]
    assert refused.document["error"]["fix"]


def test_key_file_error_distinguishes_open_permissions_from_invalid_content(desk: Desk, tmp_path: Path) -> None:
    for mode, text, said in ((0o644, "x", "is open to others"), (0o600, "x", "does not contain a valid key")):
        key = tmp_path / f"{mode:o}.pem"
        key.write_text(text)
        key.chmod(mode)
        (issuer,) = (desk.home / "keys").glob("*.pem")
        desk.rewrite(f'key_file = "keys/{issuer.name}"', f'key_file = "{key}"')
        refused = desk.remit("token", "issue", "--agent", "writer")
        assert (refused.code, said in refused.document["error"]["message"]) == (4, True), refused.stdout
        desk.rewrite(f'key_file = "{key}"', f'key_file = "keys/{issuer.name}"')


def test_a_decision_about_one_agent_issues_no_token_for_another(desk: Desk) -> None:
    decision = desk.remit("access", "open", "--agent", "writer").document["decision_id"]
    refused = desk.remit("token", "issue", "--agent", "somebody", "--access", decision)
    assert (refused.code, refused.error) == (4, "agent_differs")
    assert "writer" in refused.document["error"]["message"]
    assert desk.remit("token", "issue", "--agent", "writer", "--access", decision).code == 0


def test_agent_with_the_name_of_an_operator_gets_a_warning(desk: Desk) -> None:
    issued = desk.remit("token", "issue", "--agent", "olivia")
    assert issued.code == 0
    assert "cannot approve this agent's proposals" in issued.stderr
    assert "cannot approve" not in desk.remit("token", "issue", "--agent", "olivia", "--query-only").stderr
