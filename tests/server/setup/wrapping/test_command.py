"""What `remit wrap` writes, suggests and refuses."""

import io
import sys
import tomllib

import pytest

from tests.testbeds.tools_mcp import Upstream, tool

TEXT = {"type": "string"}


def test_only_harmless_reads_are_suggested_and_the_new_home_has_no_site(desk, tmp_path):
    upstream = Upstream(
        tmp_path / "server",
        tool("listNotes", read_only=True),
        tool("notes_save"),
        tool("fetch", {"request": {"properties": {"pageUrl": TEXT}}}, read_only=True),
        tool("select", {"query": {"description": "The SQL to run"}}, read_only=True),
        tool("get-env", read_only=True),
    )
    modes = desk.modes("notes", command=upstream.command)
    assert modes == {"list_notes": "read", "save": "ask", "fetch": "ask", "select": "ask", "get_env": "off"}
    assert not tomllib.loads(desk.settings.read_text()).keys() & {"site", "sandbox"}
    assert desk.remit("intent", "check").document["valid"]
    assert upstream.received() == []


def test_the_operator_confirms_each_tool(desk, tmp_path, monkeypatch):
    upstream = Upstream(tmp_path / "server", *map(tool, "abcdef"))
    monkeypatch.setattr(sys, "stdin", io.StringIO("review\nread\n"))
    assert desk.wrap("notes", command=upstream.command).error == "usage"
    assert not desk.home.exists()
    monkeypatch.setattr(sys, "stdin", io.StringIO("review\nr\nmaybe\noff\n\nrest\n"))
    tools = desk.wrap("notes", "--off", "f", command=upstream.command).document["tools"]
    assert [each["mode"] for each in tools] == ["read", "off", "ask", "ask", "ask", "off"]


def test_new_and_changed_tools_stay_off_and_edits_are_kept(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("same"), tool("wider"), tool("look", read_only=True), tool("gone"))
    desk.modes("notes", command=upstream.command)
    desk.edit("notes", "wider", description="Mine.", lookup={"tool": "look", "match": "item.text == args.text"})
    file = desk.home / "intents/notes.toml"
    file.write_text(f"# my comment\n{file.read_text()}", encoding="utf-8-sig", newline="\r\n")
    upstream.offer(
        tool("same"), tool("wider", {"text": TEXT, "force": TEXT}), tool("look"), tool("new", read_only=True)
    )
    expected = {"same": "ask", "wider": "off", "look": "off", "gone": "off", "new": "off"}
    assert desk.modes("notes") == desk.modes("notes", command=upstream.command) == expected
    assert desk.modes("notes", "--ask", "w*", "--read", "new") == expected | {"wider": "ask", "new": "read"}
    wider = tomllib.loads(file.read_text())["tools"]["wider"]
    assert (wider["description"], wider["lookup"]["tool"], "force" in wider["input_schema"]) == ("Mine.", "look", True)
    assert file.read_text().startswith("# my comment\n")


def test_special_characters_in_tool_names_and_descriptions_are_preserved(desk, tmp_path):
    names, text = ["a.b", "a-b", "検索", "x" * 120], "''' \"\"\" \\ \x1b\x7f ${secrets.x}\n[tools.evil]\n[[steps]]"
    tools = [tool(name, {"it's": {"description": text}}) | {"description": text} for name in names]
    assert len(desk.modes("notes", command=Upstream(tmp_path / "${HOME} x", *tools).command)) == 4
    tables = tomllib.loads((desk.home / "intents/notes.toml").read_text())["tools"].values()
    assert [(table["tool"], table["description"]) for table in tables] == [(name, text) for name in names]
    assert set(desk.modes("notes").values()) == {"ask"}


@pytest.mark.parametrize(
    ("member", "cause"),
    [({"type": "text"}, "$.properties.x.type"), ({"$ref": "other.json"}, "other.json"), ({"$ref": "#/no"}, "#/no")],
)
def test_a_bad_schema_is_named_and_its_tool_can_be_left_off(desk, tmp_path, member, cause):
    command = Upstream(tmp_path / "server", tool("good"), tool("bad", {"x": member})).command
    message = desk.wrap("notes", "--yes", command=command).document["error"]["message"]
    assert ("tools.bad.input_schema" in message, cause in message, desk.home.exists()) == (True, True, False)
    assert desk.modes("notes", "--off", "bad", command=command) == {"good": "ask", "bad": "off"}


@pytest.mark.parametrize(
    ("options", "command", "cause"),
    [
        ((), ["no-such-program"], "was not found"),
        (("--env", "KEY"), ["sh", "-c", "echo rejected $KEY >&2"], "rejected $KEY"),
        (("--env", "NOT_SET"), ["true"], "NOT_SET"),
        (("--url", "ws://127.0.0.1/mcp"), [], "transport ws://"),
        ((), ["true", "/"], "contains Remit's home"),
        ((), ["true", "postgres://app:the-secret@db/app"], "password"),
        ((), [], "not wrapped yet"),
    ],
)
def test_failed_wrap_leaves_no_files_behind(desk, monkeypatch, options, command, cause):
    monkeypatch.setenv("KEY", "the-secret")
    done = desk.wrap("notes", "--yes", *options, command=command)
    assert cause in done.document["error"]["message"]
    assert "the-secret" not in done.stdout + done.stderr
    assert not desk.home.exists()


def test_a_clash_of_tool_names_leaves_the_home_as_it_was(desk, tmp_path):
    command = Upstream(tmp_path / "server", tool("lfs_push"), tool("push")).command
    desk.modes("git", command=command)
    before = desk.settings.read_text()
    assert "propose_git_lfs_push" in desk.wrap("git_lfs", "--yes", command=command).document["error"]["message"]
    assert (desk.settings.read_text(), [file.name for file in desk.home.glob("intents/*")]) == (before, ["git.toml"])


def test_a_mistake_in_the_file_is_reported_at_its_key(desk, tmp_path):
    desk.modes("notes", command=Upstream(tmp_path / "server", tool("save")).command)
    file = desk.home / "intents/notes.toml"
    text = file.read_text()
    for key, value in {"mode": "yes", "key": "txt", "lokup": 1, "rejected": "args.txt", "input_schema": "{"}.items():
        file.write_text(text)
        desk.edit("notes", "save", **{key: value})
        assert f"tools.save.{key}" in desk.remit("intent", "check").document["intents"][0]["error"]["message"]


def test_init_creates_a_home_with_only_one_intent(desk, tmp_path):
    file = tmp_path / "note.toml"
    file.write_text(
        'name = "note"\nsummary = "Save"\nkey = "text"\narguments = { text = "string" }\n'
        'systems.notes.command = ["notes", "${settings.folder}"]\nsteps = [{ name = "save", tool = "save" }]\n'
    )
    assert "--set folder=" in desk.remit("init", "--intent", str(file)).document["error"]["fix"]
    assert desk.remit("init", "--intent", str(file), "--set", "folder=notes").code == 0
    assert desk.remit("intent", "check").document["intents"][0]["places"] == ["default"]
    assert not tomllib.loads(desk.settings.read_text()).keys() & {"site", "sandbox"}
