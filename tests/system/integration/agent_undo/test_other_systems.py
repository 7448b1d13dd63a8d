"""The undo of an agent's work on articles, wrapped APIs and intents."""

import json

import pytest

from execution.admission.groups import group_proposal
from execution.intents.undo.requests import undo_request
from execution.proposal import GroupCall, IntakeRefused
from server.operations.repair.proposals import operator_as_proposer
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.added_steps import chain_at, states
from tests.support.agent_work import Operator, changed_lines, reasons, values, working
from tests.support.wrapping.pairing import describe_api
from tests.support.wrapping.undo import FLAG, enable, run
from tests.system.editorial.steps import applied, approve, edit, new_article, stored
from tests.system.reads.conftest import room as room
from tests.testbeds.third_party.servers import installed


async def test_versions_and_edits_of_one_article_are_undone_before_its_withdrawal(room):
    operator = Operator(WrapDesk(room.desk.home), room.at)
    article = new_article(tags=["plums"])
    subject, _ = await approve(room, await room.propose(**article))
    post = {"id": subject["target"]["post_id"]}
    await applied(room, await room.propose(**article | {"version": 2, "title": "Pears", "tags": ["pears"]}))
    await applied(room, await edit(room, post["id"], title="Apples"))
    await applied(room, await edit(room, post["id"], title="Figs"))
    other = await room.write(title="Old", content="<p>Text</p>")
    _, edited = await applied(room, await edit(room, other["id"], title="Wrong"))
    await room.write(f"posts/{other['id']}", title="Mine")
    subject, published = await approve(room, await room.propose(**new_article()))
    await room.write(f"posts/{subject['target']['post_id']}", title="Adopted")

    work = await operator.proposes()
    assert reasons(work) == {edited["command_id"]: "edited", published["command_id"]: "edited"}
    assert values(work, edited["command_id"]) == [('"Old"', '"Wrong"', '"Mine"')]
    assert values(work, published["command_id"])[0][2] == '"Adopted"'
    assert changed_lines(work["diffs"][0]) == ['-title: "Figs"', '+title: "Pears"']
    assert (await operator.approves(work))["stage"] == "done"
    after = await stored(room, post)
    assert (after["status"], after["title"]["raw"]) == ("draft", article["title"])
    assert (await stored(room, other))["title"]["raw"] == "Mine"


async def test_an_article_that_is_edited_after_the_page_stays_and_no_undo_is_rolled_back(room):
    operator = Operator(WrapDesk(room.desk.home), room.at)
    first, second = [await room.write(title="Old", excerpt="Short", content="<p>Text</p>") for _ in range(2)]
    await applied(room, await edit(room, first["id"], excerpt="Wrong"))
    _, edited = await applied(room, await edit(room, first["id"], title="Wrong"))
    await applied(room, await edit(room, second["id"], title="Wrong"))
    work = await operator.proposes()
    await room.write(f"posts/{first['id']}", title="Mine")
    result = await operator.approves(work)
    assert (result["stage"], reasons(result)) == ("done", {edited["command_id"]: "edited"})
    after = await stored(room, first)
    assert (after["title"]["raw"], after["excerpt"]["raw"]) == ("Mine", "Short")
    assert (await stored(room, second))["title"]["raw"] == "Old"


async def test_sent_steps_block_nothing_and_the_withdrawal_has_its_own(tmp_path):
    async with chain_at(tmp_path) as chain:
        await chain.restart(chain.mastodon(), chain.indexnow())
        url = (await chain.run(await chain.article("fair")))["url"]
        await chain.run(await chain.edit(url, title="Wrong"))
        operator = Operator(WrapDesk(chain.room.desk.home), chain.room.at)
        work = await operator.proposes()
        assert list(reasons(work).values()) == ["harmless"] * 3
        assert "indexnow" in (await operator.reads("approve", work, "--show")).partition("To undo:")[2]
        result = await operator.approves(work)
        withdrawal = await chain.room.settled(await chain.room.query(command_id=result["changes"][-1]["undo_id"]))
        assert states(withdrawal) == {"indexnow": "SUCCESS"}
        assert len(chain.social.posted) == 1


async def test_no_other_plan_takes_a_withdrawal(room):
    _, done = await approve(room, await room.propose(**new_article()))
    request = await room.at.store.read(lambda conn: undo_request(conn, room.at.catalog, done["command_id"]))
    proposer = operator_as_proposer(room.at, "operator:olivia", "dec_1")
    plan = group_proposal("Withdraw", [GroupCall(proposal=request.calls[0][1], proposer=proposer)])
    with pytest.raises(IntakeRefused, match="not_plannable"):
        await room.at.intake().propose(*plan)


async def test_a_withdrawal_needs_the_repair_role(room):
    await approve(room, await room.propose(**new_article()))
    with room.desk.settings.open("a") as settings:
        settings.write(f'\n[operator.ann]\nkey = "{room.desk.staffed("ann")}"\nroles = ["approve"]\n')
    refused = await Operator(room.desk, room.at).asks("--operator", "ann")
    assert list(reasons(refused.document).values()) == ["not_allowed"]


async def test_edits_of_an_apis_objects_are_found_before_the_approval(desk, tmp_path, api):
    notes = {number: {"id": number, "text": "Tea", "title": "List"} for number in (1, 2, 3)}
    for number, note in notes.items():
        api.routes[f"GET /notes/{number}/"] = lambda request, note=note: (200, note)
        api.routes[f"PATCH /notes/{number}/"] = lambda sent, note=note: (204, note.update(json.loads(sent.body)) or "")
    await desk.wrapped(*describe_api(tmp_path, api.url), "--operation", "patch_note")
    async with working(desk) as bot:

        async def write(number, text):
            return await bot.does("notes_patch_note", {"id": str(number), "body": {"text": text}})

        await write(1, "Milk")
        edited_afterwards = await write(2, "Milk")
        edited_between = await write(3, "Milk")
        await bot.does("notes_patch_note", {"id": "2", "body": {"title": "Wrong"}})
        notes[2]["text"] = "Mine"
        notes[3]["text"] = "Mine"
        await write(3, "Rum")
        await write(1, "Rum")
        work = await bot.operator.proposes()
        assert reasons(work) == {edited_afterwards: "edited", edited_between: "edited"}
        assert sum("this server showed" in each["text"] for each in work["risks"]) == 1
        assert [each["changed"] for each in work["totals"]] == [3]
        assert [len(each["command_ids"]) for each in work["diffs"]] == [2, 1, 1]
        assert (await bot.operator.approves(work))["stage"] == "done"
    assert [note["text"] for note in notes.values()] == ["Tea", "Mine", "Mine"]


async def test_an_undo_that_cannot_check_for_later_changes_stays(tmp_path):
    desk = WrapDesk(tmp_path / "home")
    enable(desk, "flag", "flag.py", FLAG.replace("LOG", str(tmp_path / "log")))
    async with working(desk) as bot:
        done = await run(bot, "flag", name="red")
        refused = await bot.operator.asks()
    assert (refused.error, reasons(refused.document)) == ("nothing_to_undo", {done["command_id"]: "own_undo"})


@pytest.mark.services
async def test_new_objects_that_were_then_changed_are_removed_unless_someone_added_to_them(desk, tmp_path):
    file = tmp_path / "memory.jsonl"
    server = ["env", f"MEMORY_FILE_PATH={file}", installed("mcp-servers", "mcp-server-memory")]
    await desk.wrapped("memory", command=server)
    async with working(desk) as bot:
        for name in ("Ann", "Bob", "Cy"):
            entity = {"name": name, "entityType": "person", "observations": [f"{name} is new"]}
            await bot.does("memory_create_entities", {"entities": [entity]})
        for name in ("Ann", "Cy"):
            await bot.does("memory_add_observations", {"observations": [{"entityName": name, "contents": ["wrong"]}]})
        file.write_text(file.read_text().replace("Bob is new", "Bob is known"))
        result = await bot.operator.approves(await bot.operator.proposes())
    assert list(reasons(result).values()) == ["edited"]
    assert [json.loads(line)["name"] for line in file.read_text().splitlines()] == ["Bob"]


async def test_calls_without_an_undo_or_a_known_outcome_are_listed(desk, tmp_path, api):
    api.routes["DELETE /notes/1/tags/1"] = lambda request: (204, "")
    api.routes["DELETE /notes/1/tags/2"] = lambda request: (500, "")
    await desk.wrapped(*describe_api(tmp_path, api.url), "--operation", "untag")
    async with working(desk) as bot:
        final = await bot.does("notes_untag", {"note": "1", "id": "1"})
        lost = await bot.run("notes_untag", {"note": "1", "id": "2"})
        refused = await bot.operator.asks()
    assert reasons(refused.document) == {final: "no_undo", lost["command_id"]: "unknown_outcome"}
