"""`remit artifact`: content is bound permanently, read back whole, and erased without a trace of its bytes."""

import hashlib
import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.desk import Desk
from tests.support.pictures import png
from tests.system.integration.world import World, proposal

CANARY = "canary-content-1c9e-that-somebody-wants-forgotten"


def stored(desk: Desk, folder: Path, text: str, *more: str) -> str:
    file = folder / "content.md"
    file.write_text(text)
    put = desk.remit("artifact", "put", str(file), *more)
    assert put.code == 0, put.stdout
    return str(put.document["ref"])


def anywhere(home: Path) -> list[str]:
    """Files of the journal in which the canary's bytes stand."""
    return [path.name for path in home.glob("remit.db*") if CANARY.encode() in path.read_bytes()]


@pytest.mark.behaviour("incident.88")
@pytest.mark.behaviour("content.erased")
def test_erasure_removes_content_from_all_files_and_the_journal_still_verifies(desk: Desk, tmp_path: Path) -> None:
    ref = stored(desk, tmp_path, f"# Tea\n\n{CANARY}\n" * 400, "--name", "article/0028/v1")
    assert anywhere(desk.home)
    erased = desk.remit("artifact", "erase", ref, "--yes", "--reason", "asked for by its author")
    assert (erased.code, erased.document["log_emptied"]) == (0, True), erased.stdout
    assert anywhere(desk.home) == []
    for name in (ref, "artifact://article/0028/v1"):
        gone = desk.remit("artifact", "get", name)
        assert (gone.code, gone.error) == (1, "artifact_erased")
    assert desk.remit("artifact", "erase", ref, "--yes").error == "artifact_erased"
    assert desk.remit("verify").code == 0


@pytest.mark.parametrize("damaged", [png(1)[:8], png(1)[:-12], png(1).replace(b"IDAT", b"IDAT!")])
async def test_damaged_image_is_refused(desk: Desk, tmp_path: Path, damaged: bytes) -> None:
    (tmp_path / "picture.png").write_bytes(damaged)
    assert (await desk.asks("artifact", "put", str(tmp_path / "picture.png"))).error == "damaged_image"


async def test_content_needed_by_an_unfinished_command_cannot_be_erased(world: World, office: Desk) -> None:
    command_id = await world.until_approval(proposal(content=f"# Tea\n\n{CANARY}"))
    plan = json.loads((await world.saga(command_id)).root.params)["plan"]
    ref = f"artifact://sha256/{plan['source_sha256']}"
    refused = await office.asks("artifact", "erase", ref, "--yes")
    assert (refused.code, refused.error) == (1, "artifact_in_use")
    assert command_id in refused.document["error"]["message"]
    await world.approve(command_id)
    await world.settle(command_id)
    done = await office.asks("artifact", "erase", ref, "--yes", "--reason", "asked for")
    assert done.document["commands"] == [command_id]
    events = await world.events(command_id)
    (noted,) = [json.loads(event.body) for event in events if event.type == "CONTENT_ERASED"]
    assert (noted["by"], noted["reason"]) == ("operator:olivia", "asked for")
    assert (await world.view(command_id)).live
    assert (await office.asks("verify")).code == 0


@pytest.mark.behaviour("incident.88")
@pytest.mark.behaviour("content.stays-erased")
async def test_erased_content_is_erased_again_after_a_backup_is_restored(world: World, office: Desk) -> None:
    offered = proposal(content=f"# Tea\n\n{CANARY}")
    command_id = await world.published(offered)
    plan = json.loads((await world.saga(command_id)).root.params)["plan"]
    refs = [f"artifact://sha256/{plan[name]}" for name in ("source_sha256", "content_sha256")]
    await world.store.close()
    database, backup = office.home / "remit.db", office.home / "elsewhere.db"
    with closing(sqlite3.connect(database)) as source, closing(sqlite3.connect(backup)) as target:
        source.backup(target)
    for ref in refs:
        assert (await office.asks("artifact", "erase", ref, "--yes", "--reason", "asked for")).code == 0
    assert anywhere(office.home) == []

    for file in office.home.glob("remit.db-*"):
        file.unlink()
    shutil.copy(backup, database)
    assert anywhere(office.home) == ["remit.db"]
    assert "erased_came_back" in await examined(office)
    assert (await office.asks("ls")).code == 0
    assert anywhere(office.home) == []
    assert "erased_is_gone" in await examined(office)
    assert (await office.asks("artifact", "get", refs[0])).error == "artifact_erased"
    events = (await office.asks("journal", command_id)).document["events"]
    noted = [event["body"]["by"] for event in events if event["type"] == "CONTENT_ERASED"]
    assert noted == ["operator:olivia"] * 2
    assert (await office.asks("verify")).code == 0


async def examined(office: Desk) -> set[str]:
    return {found["code"] for found in (await office.asks("doctor", "--offline")).document["symptoms"]}


def test_erased_content_can_be_stored_again(desk: Desk, tmp_path: Path) -> None:
    ref = stored(desk, tmp_path, "# Tea")
    assert desk.remit("artifact", "erase", ref, "--yes").code == 0
    assert stored(desk, tmp_path, "# Tea") == ref
    assert desk.remit("artifact", "get", ref, "--out", str(tmp_path / "back.md")).code == 0


def test_erasure_requires_confirmation(desk: Desk, tmp_path: Path) -> None:
    ref = stored(desk, tmp_path, "# Tea")
    refused = desk.remit("artifact", "erase", ref)
    assert (refused.code, refused.error) == (2, "confirmation_needed")
    assert desk.remit("artifact", "get", ref, "--out", str(tmp_path / "back.md")).code == 0
    assert (tmp_path / "back.md").read_text() == "# Tea"


def test_content_is_not_stored_when_its_name_is_taken(desk: Desk, tmp_path: Path) -> None:
    stored(desk, tmp_path, "# Tea", "--name", "article/0028/v1")
    (tmp_path / "other.md").write_text("# Coffee")
    refused = desk.remit("artifact", "put", str(tmp_path / "other.md"), "--name", "article/0028/v1")
    assert (refused.code, refused.error) == (1, "name_taken")
    digest = hashlib.sha256(b"# Coffee").hexdigest()
    assert desk.remit("artifact", "get", f"artifact://sha256/{digest}").error == "artifact_missing"


@pytest.mark.parametrize("ref", ["artifact://sha256/" + "0" * 64, "artifact://no/such", "nonsense"])
def test_get_and_erase_report_an_unknown_artifact_as_missing(desk: Desk, ref: str) -> None:
    for words in (("artifact", "get", ref), ("artifact", "erase", ref, "--yes")):
        refused = desk.remit(*words)
        assert (refused.code, refused.error) == (1, "artifact_missing")


def test_content_above_the_limit_is_refused_with_the_limit(desk: Desk, tmp_path: Path) -> None:
    (tmp_path / "large.md").write_bytes(b"x" * (1024 * 1024 + 1))
    refused = desk.remit("artifact", "put", str(tmp_path / "large.md"))
    assert refused.code == 1
    assert "1048576" in refused.stdout
