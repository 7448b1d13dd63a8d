"""`remit wrap NAME` for a shipped system."""

import json
import sqlite3
import subprocess
import sys
import tomllib
import zipfile

import pytest

from server.intents.shipped import setups
from tests.repo.tree import ROOT
from tests.server.setup.wrapping.profiled import answer_prompts
from tests.support.intents.shipped import enable, enable_cloudflare, try_to_enable
from tests.testbeds.vendors.cloudflare import TOKEN, ZONE_ID

KEY_SYSTEM = """name = "keyed"
[settings]
url = "https://keyed.example"
[systems.keyed]
url = "${settings.url}"
bearer = "${from_json(secrets.account).private_key}"
[tools.get]
mode = "read"
description = "Read"
input_schema = '{"type": "object"}'
request = "GET /"
"""
KEY_SETUP = f"""title = "Keyed"
ask.account = {{ prompt = "Key file", kind = "json_file", members = ["private_key"] }}
tests = [{{ request = "GET /zones/{ZONE_ID}", message = "Check the key." }}]
"""


def section(desk, name):
    return tomllib.loads(desk.settings.read_text()).get("intent", {}).get(name)


def files_of(desk):
    kept = (desk.settings, *desk.home.glob("secrets/*"), *desk.home.glob("intents/*"), *desk.home.glob(".setup*"))
    return {file: file.read_bytes() for file in kept}


def test_it_asks_tests_with_a_read_and_keeps_the_secret_private(desk, zone, monkeypatch):
    answer_prompts(monkeypatch, f"{ZONE_ID}\n{TOKEN}\n")
    done = desk.remit("wrap", "cloudflare", "--set", f"url={zone.url}", as_json=False)
    assert (done.code, "API token" in done.stderr, TOKEN in done.stdout + done.stderr) == (0, True, False), done
    assert [(each.method, each.path) for each in zone.requests] == [("GET", f"/zones/{ZONE_ID}")]
    saved = section(desk, "cloudflare")
    assert (saved["zone_id"], saved["zone_name"]) == (ZONE_ID, "example.com")
    secret = desk.home / saved["token_file"]
    assert (secret.read_text(), secret.stat().st_mode & 0o777) == (f"{TOKEN}\n", 0o600)
    assert desk.remit("intent", "check").document["valid"]


def test_a_second_run_keeps_answers_and_a_failed_test_changes_nothing(desk, zone, monkeypatch):
    enable_cloudflare(desk, zone)
    before = files_of(desk)
    answer_prompts(monkeypatch, "\n\n")
    assert (desk.remit("wrap", "cloudflare").code, files_of(desk)) == (0, before)

    refused = try_to_enable(desk, "cloudflare", {}, token="a-token-with-a-typo")
    assert (refused.error, "Invalid access token" in refused.stdout, files_of(desk)) == ("setup_failed", True, before)

    zone.token = "the-next-token-5Hd02"
    monkeypatch.setenv("NEXT_TOKEN", zone.token)
    enable(desk, "cloudflare", {"token_env": "NEXT_TOKEN"})
    assert files_of(desk) == before | {desk.home / "secrets/cloudflare.token": f"{zone.token}\n".encode()}


@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("cloudflare", [f"zone_id={ZONE_ID}"]),
        ("cloudflare", [f"zone_id={ZONE_ID}", f"token={TOKEN}"]),
        ("cloudflare", [f"zone_id={ZONE_ID}", f"token_env={TOKEN}"]),
        ("cloudflare", [f"zone_id={ZONE_ID}", f"token_file={TOKEN}"]),
        ("cloudflare", [f"zone_id={TOKEN}"]),
        ("cloudflare", [TOKEN]),
        ("tracker", ["url=https://tracker.example"]),
    ],
    ids=["missing", "plain", "as_variable", "as_file", "as_zone", "no_key", "not_shipped"],
)
def test_wrong_options_create_no_home_and_repeat_no_secret(desk, name, options):
    done = desk.remit("wrap", name, "--yes", *(word for each in options for word in ("--set", each)))
    assert (done.error, TOKEN in done.stdout + done.stderr, desk.home.exists()) == ("usage", False, False)


def test_a_misspelled_setting_is_named(desk, zone):
    done = try_to_enable(desk, "cloudflare", {"zone_id": ZONE_ID, "urll": zone.url}, token=TOKEN)
    assert (done.error, done.document["error"]["fix"]) == ("usage", 'Did you mean "url"?')


def test_an_unedited_copy_follows_an_upgrade_and_an_edited_one_stays(desk, zone, tmp_path, monkeypatch):
    enable_cloudflare(desk, zone)
    copy = desk.home / "intents/cloudflare.toml"
    for file in setups.FOLDER.glob("cloudflare*"):
        (tmp_path / file.name).write_text(f"{file.read_text()}# The next release\n")
    monkeypatch.setattr(setups, "FOLDER", tmp_path)
    enable(desk, "cloudflare", {})
    upgraded = copy.read_text()
    assert upgraded.endswith("# The next release\n")

    desk.edit("cloudflare", "purge", mode="off")
    edited = copy.read_text()
    assert ("has your edits" in enable(desk, "cloudflare", {}).stdout, copy.read_text()) == (True, edited)
    copy.unlink()
    enable(desk, "cloudflare", {})
    assert copy.read_text() == upgraded


def test_each_place_is_tested(desk, zone):
    enable_cloudflare(desk, zone)
    with desk.settings.open("a") as file:
        file.write(f'\n[intent.cloudflare.blog]\n[intent.cloudflare.shop]\nzone_id = "{"f" * 32}"\n')
    assert try_to_enable(desk, "cloudflare", {}).error == "setup_failed"
    desk.rewrite("f" * 32, ZONE_ID)
    zone.zone_name = "shop.example"
    enable(desk, "cloudflare", {})
    assert section(desk, "cloudflare")["shop"]["zone_name"] == "shop.example"


def test_a_key_file_is_checked_and_saved_on_one_line(desk, zone, tmp_path, monkeypatch):
    (tmp_path / "keyed.toml").write_text(KEY_SYSTEM)
    (tmp_path / "keyed.setup.toml").write_text(KEY_SETUP)
    monkeypatch.setattr(setups, "FOLDER", tmp_path)
    for wrong in ("not JSON", '{"client_id": "an OAuth client"}'):
        assert try_to_enable(desk, "keyed", {"url": zone.url}, account=wrong).error == "usage"
    account = {"private_key": TOKEN, "note": "two\nlines"}
    (tmp_path / "key.json").write_text(json.dumps(account, indent=2))
    answer_prompts(monkeypatch, f"{tmp_path / 'key.json'}\n")
    assert desk.remit("wrap", "keyed", "--set", f"url={zone.url}").code == 0
    (line,) = (desk.home / "secrets/keyed.account").read_text().splitlines()
    assert json.loads(line) == account


def test_a_database_that_has_a_shipped_name_stays_a_database(desk, smtp, tmp_path):
    database = sqlite3.connect(tmp_path / "mail.db")
    database.execute("CREATE TABLE message (id INTEGER PRIMARY KEY)")
    database.close()
    assert desk.remit("wrap", "mail", "--database", str(tmp_path / "mail.db"), "--yes").code == 0
    assert desk.remit("wrap", "mail", "--yes").document["connector"] == "database"
    assert try_to_enable(desk, "mail", {"recipients": "ann@example.com"}).error == "exists"
    assert desk.remit("intent", "check").document["valid"]


def test_the_wheel_has_every_shipped_file(tmp_path):
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", tmp_path]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
    shipped = [*setups.FOLDER.glob("*.toml"), *setups.FOLDER.parent.glob("*.py")]
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        assert {file.relative_to(ROOT).as_posix() for file in shipped} <= set(wheel.namelist())
    assert {"cloudflare", "github", "indexnow", "mail", "webhook"} <= set(setups.shipped_names())
