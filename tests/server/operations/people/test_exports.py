"""Who gets a file that an agent has exported, and for how long."""

import stat
import tarfile

import pytest

from server.console.app import console_app
from tests.server.operations.people.conftest import URL, rename, running_team
from tests.server.setup.wrapping.console import Operator
from tests.support.stale_reads import journal, let_pass

SQL = "SELECT id, 'zq' || 'mark' || name AS \"<b>name</b>\" FROM customer"
MARK = "zqmarka"


@pytest.fixture
async def team(tmp_path):
    def configure(_, settings):
        settings["console"] = {"enabled": True, "public_url": URL}
        settings["retention"] = {"read_arguments_days": 0}

    async with running_team(tmp_path, configure=configure) as running:
        yield running


async def export(team, agent="helper"):
    result = await (await team.agent(agent)).read("shop_sql", sql=SQL, export=True)
    assert MARK not in str(result)
    return result


async def test_only_people_who_may_see_the_read_get_its_file(team):
    result = await export(team)
    path = result["console_url"].removeprefix(URL)
    dan = await team.console("dan")
    page = await dan.get(path)
    assert "3 rows from shop" in page.text
    assert "<b>name" not in page.text
    assert f'href="{path}/file"' in page.text
    assert f'href="{path}"' in (await dan.get("/acts")).text
    for name in ("dan", "ben"):
        file = await (await team.console(name)).get(f"{path}/file")
        assert MARK in file.text
        assert file.headers["content-disposition"].startswith('attachment; filename="shop-')

    others = (await export(team, "nightly"))["console_url"].removeprefix(URL)
    carla = await team.console("carla")
    unknown = await carla.get("/exports/cmd_unknown")
    for visitor, hidden in ((carla, path), (dan, others), (dan, "/exports/%00")):
        for address in (hidden, f"{hidden}/file"):
            refused = await visitor.get(address)
            assert refused.status_code == 404
            assert refused.text.partition("<main")[2] == unknown.text.partition("<main")[2]
    anonymous = await Operator(console_app(team.at), URL).get(f"{path}/file")
    assert MARK not in anonymous.text


async def test_download_creates_a_private_file_and_replaces_none(team, tmp_path, monkeypatch):
    read_id = (await export(team))["command_id"]
    monkeypatch.chdir(tmp_path)
    file = tmp_path / (await team.run("download", read_id)).document["file"]
    assert MARK in file.read_text()
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    file.write_text("edited")
    assert (await team.desk.asks("download", read_id)).error == "file_exists"
    assert file.read_text() == "edited"
    assert (await team.desk.asks("download", read_id, "--out", "missing/a.csv")).error == "folder_unusable"
    assert MARK in (await team.run("download", read_id, "--out", "-", as_json=False)).stdout
    plain = await (await team.agent("nightly")).read("shop_sql", sql="SELECT 1")
    assert (await team.desk.asks("download", plain["command_id"])).error == "not_found"


async def test_a_file_outlives_its_result_and_expires_after_a_day(team):
    read_id = (await export(team))["command_id"]
    await let_pass(team.desk, 23)
    assert (await team.desk.asks("download", read_id, "--out", "-", as_json=False)).code == 0
    assert journal(team.desk, "SELECT export_until_ms - completed_at_ms FROM reads") == [(24 * 3_600_000,)]
    journal(team.desk, "UPDATE reads SET export_until_ms = completed_at_ms")
    assert (await team.desk.asks("download", read_id)).error == "export_expired"
    await let_pass(team.desk, 1)
    assert journal(team.desk, "SELECT * FROM read_exports") == []


@pytest.mark.parametrize("hours", [0, 2])
async def test_erasing_the_read_erases_its_file(team, hours):
    read_id = (await export(team))["command_id"]
    if hours:
        await let_pass(team.desk, hours)
    await team.run("reads", "--search", read_id, "--erase", "--yes", "--operator", "olivia")
    assert (await team.desk.asks("download", read_id)).error == "export_expired"
    assert not [file for file in team.desk.home.glob("remit.db*") if MARK.encode() in file.read_bytes()]


async def test_a_support_bundle_has_no_export(team, tmp_path):
    agent = await team.agent("helper")
    await agent.read("shop_sql", sql=SQL, export=True)
    status = await agent.propose("shop_sql", rename("x"))
    bundle = tmp_path / "bundle.tar.gz"
    await team.desk.asks("why", status["command_id"], "--bundle", str(bundle), "--with-content")
    with tarfile.open(bundle) as archive:
        contents = [archive.extractfile(each).read() for each in archive if each.isfile()]
    assert contents
    assert not [each for each in contents if MARK.encode() in each]
