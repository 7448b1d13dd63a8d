"""Key rotation keeps existing tokens valid, then removes the old key."""

import json
import os
import shlex
import shutil
from pathlib import Path
from typing import Any

import pytest

from capabilities.jwks import load_key_set
from capabilities.token import LIFETIME_S_MAX, SKEW_S
from execution.text.timestamps import format_timestamp
from server.app import SystemClock
from server.cli.access.token import renewal_delay_s
from server.configuration.loader import load_config
from server.operations.access.key_rotation import OVERLAP_S, known_keys, rotate
from server.operations.access.tokens import ISSUED_NAME
from tests.support.desk import Desk
from tests.system.integration.world import World


def issued(desk: Desk, name: str) -> Path:
    path = desk.home / "tokens" / name
    done = desk.remit("token", "issue", "--agent", "writer", "--out", str(path))
    assert done.code == 0, done.stdout
    return path


def signed_by(desk: Desk, token: Path) -> str:
    """The kid of a token that the gateway would accept now."""
    inspected = desk.remit("token", "inspect", str(token))
    assert inspected.code == 0, inspected.stdout
    kid: str = inspected.document["key_id"]
    return kid


def private_keys(desk: Desk) -> set[str]:
    return {path.stem for path in (desk.home / "keys").glob("*.pem")}


def now_s() -> int:
    return SystemClock().now_ms() // 1000


@pytest.mark.behaviour("keys.overlap")
def test_tokens_of_the_old_key_and_of_the_new_one_are_both_accepted(desk: Desk) -> None:
    before = issued(desk, "before")
    rotated = desk.remit("keys", "rotate").document
    after = issued(desk, "after")
    assert signed_by(desk, before) == rotated["replaced"]
    assert signed_by(desk, after) == rotated["kid"] != rotated["replaced"]
    first, second = desk.remit("keys", "ls").document["keys"]
    assert (first["kid"], first["standing"], first["leaves"]) == (rotated["kid"], "signs", None)
    assert (second["kid"], second["standing"]) == (rotated["replaced"], "accepted")
    assert second["leaves"] - second["replaced"] >= LIFETIME_S_MAX + SKEW_S
    assert {"issuer_key_usable", "key_set_usable"} <= {
        symptom["code"] for symptom in desk.remit("doctor", "--offline").document["symptoms"]
    }


@pytest.mark.behaviour("keys.overlap")
def test_rotation_deletes_an_old_key_pair_after_the_overlap_period(desk: Desk) -> None:
    at_s = now_s()
    first = rotate(desk.home, at_s, by="operator:olivia")
    second = rotate(desk.home, at_s + OVERLAP_S - 1, by="operator:olivia")
    assert second.pruned == ()
    assert private_keys(desk) == {first.replaced, first.kid, second.kid}
    third = rotate(desk.home, at_s + OVERLAP_S, by="operator:olivia")
    assert third.pruned == (first.replaced,)
    assert private_keys(desk) == {first.kid, second.kid, third.kid}
    assert set(load_key_set(desk.home / "keys" / "jwks.json").kids) == private_keys(desk)


def test_a_rotation_changes_one_line_of_the_configuration(desk: Desk) -> None:
    before = desk.settings.read_text().splitlines()
    desk.settings.chmod(0o640)
    rotated = desk.remit("keys", "rotate").document
    after = desk.settings.read_text().splitlines()
    changed = [(old, new) for old, new in zip(before, after, strict=True) if old != new]
    assert changed == [
        (f'key_file = "keys/{rotated["replaced"]}.pem"', f'key_file = "keys/{rotated["kid"]}.pem"'),
    ]
    assert desk.settings.stat().st_mode & 0o777 == 0o640


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_rotation_keeps_the_comments_however_the_file_was_saved(desk, encoding):
    (key,) = private_keys(desk)
    desk.rewrite("[issuer]\n", '[ issuer ]\n# key_file = "keys/other.pem"\n')
    text = desk.settings.read_text().replace(f'"keys/{key}.pem"', f"'keys/{key}.pem'  # mine")
    desk.settings.write_text(text, encoding=encoding, newline="\r\n")
    kid = desk.remit("keys", "rotate").document["kid"]
    assert desk.settings.read_bytes() == text.replace(f"'keys/{key}.pem'", f"'keys/{kid}.pem'").encode()


@pytest.mark.parametrize("step", ["jwks.json", "rotations.jsonl", "remit.toml"])
def test_interrupted_rotation_leaves_a_working_key(desk: Desk, step: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk is full at that file."""
    before = issued(desk, "before")

    def full(real: Any) -> Any:
        def refuse(*given: Any, **named: Any) -> Any:
            if any(step == Path(each).name for each in given[:2] if isinstance(each, str | Path)):
                raise OSError(28, "No space left on device")
            return real(*given, **named)

        return refuse

    with monkeypatch.context() as faulty:
        faulty.setattr(os, "replace", full(os.replace))
        faulty.setattr(os, "open", full(os.open) if step == "rotations.jsonl" else os.open)
        assert desk.remit("keys", "rotate").code != 0
    old = signed_by(desk, before)
    assert signed_by(desk, issued(desk, "between")) == old
    rotated = desk.remit("keys", "rotate").document
    assert rotated["replaced"] == old
    assert signed_by(desk, issued(desk, "after")) == rotated["kid"]
    assert signed_by(desk, before) == old


def test_signing_key_that_is_still_in_use_cannot_be_retired(desk: Desk) -> None:
    token = issued(desk, "before")
    rotated = desk.remit("keys", "rotate").document
    refused = desk.remit("keys", "retire", rotated["kid"])
    assert (refused.code, refused.error) == (4, "key_in_use")
    refused = desk.remit("keys", "retire", rotated["replaced"])
    assert (refused.code, refused.error) == (4, "overlap_running")
    assert desk.remit("keys", "retire", "nobody").error == "unknown_key"
    assert signed_by(desk, token) == rotated["replaced"]

    assert desk.remit("keys", "retire", rotated["replaced"], "--now").code == 0
    refused = desk.remit("token", "inspect", str(token))
    assert (refused.code, refused.error) == (4, "unknown_key")
    assert private_keys(desk) == {rotated["kid"]}


def test_key_without_a_rotation_record_is_never_pruned(desk: Desk) -> None:
    first = rotate(desk.home, now_s(), by="operator:olivia")
    (desk.home / "keys" / "rotations.jsonl").write_text("")
    rotate(desk.home, now_s() + 10 * OVERLAP_S, by="operator:olivia")
    known = {key.kid: key.leaves_s for key in known_keys(load_config(desk.home))}
    assert known[first.replaced] is None
    assert known[first.kid] is not None


def test_revoked_agent_client_tenant_or_key_gets_no_new_token(desk: Desk) -> None:
    for kind, name in (("agent", "writer"), ("client", "writer"), ("tenant", "local")):
        issued(desk, "before")
        assert desk.remit("revoke", kind, name).document["fresh"]
        assert not desk.remit("revoke", kind, name).document["fresh"]
        refused = desk.remit("token", "issue", "--agent", "writer")
        assert (refused.code, refused.error) == (4, "revoked")
        assert kind in refused.document["error"]["message"]
        assert desk.remit("reinstate", kind, name).document["fresh"]
    (kid,) = private_keys(desk)
    assert desk.remit("revoke", "key", kid).code == 0
    assert desk.remit("token", "issue", "--agent", "writer").error == "revoked"
    assert [key["standing"] for key in desk.remit("keys", "ls").document["keys"]] == ["revoked"]
    desk.remit("keys", "rotate")
    assert desk.remit("token", "issue", "--agent", "writer").code == 0


@pytest.mark.parametrize(
    ("kind", "name"),
    [("agent", "writter"), ("client", "nobody"), ("key", "none"), ("tenant", "acme"), ("decision", "dec_1")],
)
def test_revoking_an_unknown_subject_is_refused(desk: Desk, kind: str, name: str) -> None:
    issued(desk, "token")
    refused = desk.remit("revoke", kind, name)
    assert (refused.code, refused.error) == (2, f"unknown_{kind}")
    assert desk.remit("freeze", "ls").document["restrictions"] == []


def test_issued_token_is_logged_with_its_key_and_client(desk: Desk) -> None:
    issued(desk, "token")
    (line,) = (desk.home / "keys" / "issued.jsonl").read_text().splitlines()
    (kid,) = private_keys(desk)
    noted = json.loads(line)
    assert (noted["kid"], noted["client_id"]) == (kid, "mcp-host:writer")


def test_truncated_issuer_log_entry_does_not_affect_other_entries(desk: Desk) -> None:
    noted = desk.home / "keys" / "issued.jsonl"
    issued(desk, "first")
    noted.write_text(noted.read_text() + noted.read_text()[:40])
    issued(desk, "second")
    told = desk.remit("token", "ls")
    assert (told.code, len(told.document["tokens"])) == (0, 2)


async def test_revoke_reports_the_commands_it_stopped_or_held(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    held = (await office.asks("revoke", "key", "acme-2026")).document
    assert (held["stopped"], held["held"]) == ([], [command_id])
    assert (await office.asks("reinstate", "key", "acme-2026")).code == 0
    stopped = (await office.asks("revoke", "decision", "dec_1", "--reason", "left the firm")).document
    assert (stopped["stopped"], stopped["held"]) == ([command_id], [])
    assert (await world.settle(command_id)).state == "COMPENSATED"
    told = await office.asks("freeze", "ls")
    assert [(each["scope"], each["reason"]) for each in told.document["restrictions"]] == [
        ("revoked:decision:dec_1", "left the firm")
    ]


@pytest.mark.behaviour("token.watch")
def test_a_watched_token_is_renewed_until_its_decision_is_spent(desk: Desk) -> None:
    opened = desk.remit("access", "open", "--agent", "writer", "--tokens", "2").document["decision_id"]
    path = desk.home / "tokens" / "watched"
    words = ("token", "issue", "--agent", "writer", "--access", opened, "--ttl", "2s", "--out", str(path), "--watch")
    done = desk.remit(*words, as_json=False)
    assert (done.code, "budget_exhausted" in done.stderr) == (4, True), done.stderr
    newest, first = desk.remit("token", "ls").document["tokens"]
    assert newest["jti"] != first["jti"]
    assert desk.remit("token", "inspect", str(path)).document["token_id"] == newest["jti"]
    assert desk.remit("access", "show", opened).document["tokens"] == "2/2"


def test_token_ls_shows_why_the_gateway_would_refuse_a_token(desk: Desk, tmp_path: Path) -> None:
    def standing(home: Desk) -> list[str | None]:
        return [token["refused"] for token in home.remit("token", "ls").document["tokens"]]

    issued = [desk.remit("token", "issue", "--agent", name, "--out", str(tmp_path / name)).document for name in "ab"]
    assert desk.remit("revoke", "token", issued[0]["token_id"]).code == 0
    assert standing(desk) == [None, "revoked"]
    refused = desk.remit("token", "inspect", str(tmp_path / "a"))
    assert (refused.code, refused.error) == (4, "revoked")
    copy = Desk(Path(shutil.copytree(desk.home, tmp_path / "copy")))
    noted = copy.home / "keys" / ISSUED_NAME
    rows = [json.loads(line) for line in noted.read_text().splitlines()]
    noted.write_text("".join(json.dumps(row | {"iat": row["iat"] - 60}) + "\n" for row in rows))
    assert copy.remit("ls").code == 0
    assert standing(copy) == ["issued_before_restore", "revoked"]


def test_token_issue_for_a_host_prints_the_expiry_time(desk: Desk) -> None:
    words = ("token", "issue", "--agent", "writer", "--ttl", "5m", "--for", "claude-code", "--transport", "stdio")
    told = desk.remit(*words, as_json=False).stderr
    ends = desk.remit("token", "inspect", str(desk.home / "tokens" / "writer")).document["expires"]
    assert f"expires at {format_timestamp(ends * 1_000)};" in " ".join(told.split())


def test_suggested_gateway_command_quotes_a_home_path_with_spaces(desk: Desk) -> None:
    home = desk.home.rename(desk.home.with_name("my home"))
    told = Desk(home).remit("token", "issue", "--agent", "writer", "--for", "claude-code", as_json=False).stderr
    _, _, command = told.partition("if it is not running: ")
    assert shlex.split(command) == ["remit", "serve", "--http", "--home", str(home)]


def test_short_lived_token_is_renewed_at_half_its_lifetime() -> None:
    assert [renewal_delay_s(ttl_s) for ttl_s in (900, 240, 90, 2)] == [780, 120, 45, 1]


@pytest.mark.parametrize("revoked", [True, False])
def test_a_rotation_never_reuses_the_id_of_a_retired_key(desk: Desk, revoked: bool) -> None:
    (first,) = private_keys(desk)
    desk.remit("keys", "rotate")
    assert desk.remit("keys", "retire", first, "--now").code == 0
    if revoked:
        assert desk.remit("revoke", "key", first).code == 0
        (desk.home / "keys" / "rotations.jsonl").unlink()  # only the journal remembers the key
    third = desk.remit("keys", "rotate").document["kid"]
    assert third != first
    assert signed_by(desk, issued(desk, "after")) == third


def test_a_daily_rotation_finds_a_new_id_on_every_day_of_a_month(desk: Desk) -> None:
    first_of_march_s = 1_803_859_200
    kids = {rotate(desk.home, first_of_march_s + day * 86_400, by="operator:olivia").kid for day in range(31)}
    assert len(kids) == 31


def test_nothing_advises_trusting_a_revoked_key_again(desk: Desk) -> None:
    (kid,) = private_keys(desk)
    revoked = desk.remit("revoke", "key", kid, as_json=False).stdout
    refused = desk.remit("token", "issue", "--agent", "writer").document["error"]["fix"]
    symptoms = desk.remit("doctor", "--offline").document["symptoms"]
    (found,) = (each["fix"] for each in symptoms if each["code"] == "issuer_key_revoked")
    for advice in (revoked, refused, found):
        assert "remit keys rotate" in advice
        assert "remit reinstate" not in advice
    desk.remit("keys", "rotate")
    assert "issuer_key_revoked" not in desk.remit("doctor", "--offline").stdout


def test_a_refused_retirement_does_not_make_a_misspelled_key_known(desk: Desk) -> None:
    assert desk.remit("keys", "retire", "typo", "--now").error == "unknown_key"
    assert desk.remit("revoke", "key", "typo").error == "unknown_key"


@pytest.mark.parametrize("kind", ["agent", "decision", "client", "tenant"])
def test_access_is_listed_as_revoked_until_it_is_reinstated(desk: Desk, kind: str) -> None:
    def states() -> list[tuple[str, bool]]:
        return [(each["state"], each["open"]) for each in desk.remit("access", "ls").document["decisions"]]

    issued(desk, "token")
    (access,) = desk.remit("access", "ls").document["decisions"]
    desk.remit("access", "open", "--agent", "editor")
    name = {"decision": access["decision_id"], "tenant": "local"}.get(kind, "writer")
    assert desk.remit("revoke", kind, name).code == 0
    assert states() == [("revoked", False) if kind == "tenant" else ("open", True), ("revoked", False)]
    shown = desk.remit("access", "show", access["decision_id"]).document
    assert (shown["state"], shown["revocation"].split()[0]) == ("revoked", kind)
    assert desk.remit("reinstate", kind, name).code == 0
    assert states() == [("open", True), ("open", True)]
