"""A wrapped server for notes, documents and task lists."""

import pytest

from tests.testbeds.office_mcp import Office

FRONT_MATTER = {"tags": ["recipe"], "owner": "ann"}
TASKS = {number: {"id": number, "title": f"Task {number}", "status": "pending"} for number in "123"}
DOCUMENT_PAIR = {"read": "get_document_text", "noun": "document", "arguments": {"filename": "${args.filename}"}}


@pytest.fixture
async def office(desk, tmp_path):
    server = Office(tmp_path / "office")
    server.folder.mkdir()
    server.store(
        {
            "notes": {"jam.md": {"fm": FRONT_MATTER, "content": "Old"}, "plain.md": {"fm": {}, "content": "Old"}},
            "paragraphs": [f"P{number}" for number in range(7)],
            "lists": {"master": TASKS, "copy": TASKS},
            "tag": "master",
        }
    )
    await desk.wrapped("office", command=server.command)
    desk.edit("office", "write_document", pair=DOCUMENT_PAIR | {"action": "update"})
    for tool in ("delete_paragraph", "replace_paragraph"):
        desk.edit("office", tool, pair=DOCUMENT_PAIR | {"action": "update", "part": True})
    return server


async def terminal_page(desk, status):
    shown = await desk.asks("approve", status["command_id"], "--show", as_json=False)
    return " ".join(shown.stdout.split())


@pytest.fixture
def raw_office(desk, office):
    """The same server with the pairs that setup writes for chosen reads."""
    chosen = {
        ("read_note", "path"): ["write_note"],
        ("get_task", "id"): ["set_task_status", "remove_task"],
        ("get_document_text", "filename"): ["replace_paragraph", "delete_paragraph"],
    }
    for (read, argument), writes in chosen.items():
        pair = {"read": read, "action": "update", "raw": True, "arguments": {argument: f"${{args.{argument}}}"}}
        for write in writes:
            desk.edit("office", write, pair=pair)
    return office
