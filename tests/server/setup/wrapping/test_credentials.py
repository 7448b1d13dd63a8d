"""Credentials do not come back through a wrapped server's results, and Remit's masks are not written back."""

import base64
import json
import tomllib

import pytest

from server.setup.wrapping.source import SourceTool
from server.setup.wrapping.suggestions import suggest
from tests.server.setup.wrapping import profiled
from tests.server.setup.wrapping.conftest import output
from tests.support.credentials import KEY, KEY_LINES, KUBECONFIG
from tests.testbeds.tools_mcp import Upstream, tool

MASK = "[redacted:credential]"
HOOK = {"id": 7, "authorization_header": "Bearer hook-s3cret"}
SECRETS = ("test-token", "hook-s3cret", KEY_LINES[0], base64.b64encode(KEY.encode()).decode()[40:80])


@pytest.fixture
def upstream(tmp_path):
    return Upstream(tmp_path / "server", tool("look", read_only=True), tool("peek", read_only=True), tool("save"))


def leaked(*values):
    return [secret for secret in SECRETS if secret in str(values)]


def stored(desk):
    return [file.read_bytes() for file in desk.home.glob("*.db*")]


async def test_every_part_of_a_result_is_masked_for_the_agent_and_the_journal(desk, upstream):
    await desk.wrapped("notes", command=upstream.command)
    upstream.answer_with(
        KUBECONFIG,
        {"type": "resource", "resource": {"uri": "file:///short", "text": KEY}},
        {"type": "resource", "resource": {"uri": "file:///long", "text": "The start. " * 900 + KEY}},
        {"type": "resource", "resource": {"uri": "file:///blob", "blob": base64.b64encode(KEY.encode()).decode()}},
        structuredContent={"hooks": [HOOK]},
    )
    async with desk.serving() as agent:
        read = await agent.read("notes_look")
        written = await agent.run("notes_save", {"text": "a"})
        upstream.answer_with(f"Cannot use {json.dumps(HOOK)} with\n{KEY}", isError=True)
        failed_read = await agent.read("notes_look")
        failed_write = await agent.run("notes_save", {"text": "b"})
    results = (read, written, failed_read, failed_write)
    assert [MASK in str(each) for each in results] == [True] * 4
    assert output(written)["structured"] == {"hooks": [{"id": 7, "authorization_header": f"Bearer {MASK}"}]}
    assert "https://127.0.0.1:6443" in str(read)
    assert (leaked(results), leaked(stored(desk)), len(stored(desk)) > 0) == ([], [], True)


async def test_a_diff_and_the_message_of_a_rejection_are_masked(desk, upstream):
    await desk.wrapped("notes", command=upstream.command)
    desk.edit("notes", "save", current={"tool": "look", "value": "text", "proposed": "args.text"}, rejected="is_error")
    upstream.answer_with(KUBECONFIG)
    async with desk.serving() as agent:
        proposed = await agent.propose("notes_save", {"text": "emptied"})
        shown = (await desk.asks("approve", proposed["command_id"], "--show")).stdout
        upstream.answer_with(f"Cannot use {json.dumps(HOOK)}", isError=True)
        failed = await agent.run("notes_save", {"text": "again"})
    assert (failed["state"], MASK in shown, MASK in str(failed)) == ("FAILED", True, True)
    assert leaked(proposed, shown, failed, stored(desk)) == []


async def test_the_diff_names_a_password_that_changes_and_a_tool_without_undo_stores_none(desk, upstream):
    await desk.wrapped("notes", command=upstream.command)
    desk.edit("notes", "save", current={"tool": "look", "value": "text", "proposed": "args.text"})
    upstream.answer_with("DB_PASSWORD=hook-s3cret\nWORKERS=2\n")
    async with desk.serving() as agent:
        read = await agent.read("notes_look")
        proposed = await agent.propose("notes_save", {"text": "DB_PASSWORD=an0ther-one\nWORKERS=2\n"})
        shown = (await desk.asks("approve", proposed["command_id"], "--show")).stdout
        await desk.approve(proposed)
        assert (await agent.settled(proposed))["state"] == "SUCCESS"
    assert (f"+DB_PASSWORD={MASK} (new value)" in shown, "WORKERS=2" in str(read)) == (True, True)
    assert leaked(read, shown, stored(desk)) == []


@pytest.mark.services
async def test_an_edit_of_a_file_with_a_password_is_guarded_and_can_be_undone(desk, tmp_path):
    (folder := tmp_path / "app").mkdir()
    (file := folder / ".env").write_text(start := "DB_PASSWORD=hook-s3cret\n")
    await desk.wrapped("files", command=[profiled.FILES(), folder])
    async with profiled.serving(desk) as agent:
        stale = await agent.propose(*profiled.write(file, "DB_PASSWORD=f1rst-try\n"))
        file.write_text("DB_PASSWORD=their-0wn\n")
        assert (await profiled.approved(agent, stale))["state"] == "FAILED"
        file.write_text(start)
        done = await agent.run(*profiled.write(file, "DB_PASSWORD=an0ther-one\n"))
        diffs = [list(agent.desk.shown.diff(whole=True))]
        undone = await profiled.undo(agent, done)
        diffs.append(list(agent.desk.shown.diff(whole=True)))
    assert (undone["state"], file.read_text()) == ("SUCCESS", start)
    assert [f"+DB_PASSWORD={MASK} (new value)" in diff for diff in diffs] == [True, True]
    assert leaked(done, undone, diffs) == []


async def test_the_operator_turns_masking_off_for_one_tool_without_changing_its_version(desk, upstream):
    await desk.wrapped("notes", command=upstream.command)
    versions = sorted(desk.home.glob("intent-versions/*/*.toml"))
    for name in ("peek", "save"):
        desk.edit("notes", name, mask_credentials=False)
    await desk.wrapped("notes")
    upstream.answer_with(KUBECONFIG)
    async with desk.serving() as agent:
        results = [await agent.read("notes_look"), await agent.read("notes_peek"), await agent.run("notes_save", {})]
    assert ["test-token" in str(each) for each in results] == [False, True, True]
    assert sorted(desk.home.glob("intent-versions/*/*.toml")) == versions


async def test_an_existing_file_does_not_start_masking(desk, upstream):
    await desk.wrapped("notes", command=upstream.command)
    file = desk.home / "intents/notes.toml"
    file.write_text(earlier := file.read_text().replace("mask_credentials = true\n", ""))
    await desk.wrapped("notes")
    upstream.answer_with(KUBECONFIG)
    async with desk.serving() as agent:
        assert "test-token" in str(await agent.read("notes_look"))
    assert file.read_text() == earlier


async def test_a_write_with_a_mask_is_refused_alone_in_a_plan_and_under_a_rule(desk, upstream):
    await desk.wrapped("notes", "--env", "API_TOKEN=server-s3cret", command=upstream.command)
    upstream.answer_with("TOKEN=server-s3cret\nAuthorization: Bearer hook-s3cret")
    rule = ("--intent", "notes", "--agent", "writer", "--for", "1h", "--count", "9")
    assert (await desk.asks("rule", "add", "all", *rule)).code == 0
    async with desk.serving("--allow-rules") as agent:
        assert (await agent.propose("notes_save", {"text": "by the rule"}))["state"] == "SUCCESS"
        lines = (await agent.read("notes_look"))["untrusted"]["text"].splitlines()
        alone = [await agent.propose("notes_save", {"text": line}) for line in lines]
        calls = [{"tool": "propose_notes_save", "arguments": {"text": text}} for text in ("fine", lines[1])]
        planned = await agent.send("propose_plan", {"title": "Save", "calls": calls})
    assert [each["code"] for each in (*alone, planned)] == ["mask_in_arguments"] * 3
    assert planned["field"].startswith("calls[1]")
    assert [call["name"] for call in upstream.received()] == ["save", "look"]


async def test_the_word_can_be_written_where_it_is_no_mask_or_the_operator_allows_it(desk, upstream):
    await desk.wrapped("notes", command=upstream.command)
    await desk.wrapped("vault", "--env", "API_TOKEN=server-s3cret", command=upstream.command)
    desk.edit("vault", "save", allow_masks=True)
    async with desk.serving() as agent:
        for name in ("notes_save", "vault_save"):
            assert (await agent.run(name, {"text": "The name was [redacted]."}))["state"] == "SUCCESS"


@pytest.mark.parametrize(
    ("name", "about", "mode"),
    [
        ("configuration_view", {}, "off"),
        ("getSettings", {}, "off"),
        ("list_webhooks", {}, "off"),
        ("listApiKeys", {}, "off"),
        ("printEnv", {"read_only": False}, "off"),
        ("get_secret_value", {"read_only": False}, "off"),
        ("cluster_access", {"description": "Returns the current kubeconfig."}, "off"),
        ("listAll", {"line": "GET /repos/{owner}/{repo}/hooks"}, "off"),
        ("getRepoVariablesList", {"line": "GET /repos/{owner}/{repo}/actions/variables"}, "off"),
        ("create_webhook", {"read_only": False}, "ask"),
        ("set_config", {"read_only": False}, "ask"),
        ("getShare", {"line": "GET /shares/{token}"}, "read"),
        ("list_issues", {"description": "List issues using your credentials."}, "read"),
        ("get_hookah", {}, "read"),
    ],
)
def test_a_read_of_configuration_secrets_or_hooks_is_suggested_as_off(name, about, mode):
    listed = SourceTool(**{"name": name, "description": "", "input_schema": {}, "call": {}, "read_only": True} | about)
    assert suggest(listed).mode == mode


def test_setup_warns_of_reads_that_can_return_credentials(desk, upstream):
    text = {"type": "string"}
    upstream.offer(
        tool("configuration_view", read_only=True),
        tool("resources_get", {"apiVersion": text, "kind": text}, read_only=True),
        tool("pods_list", {"namespace": text}, read_only=True),
    )
    notes = " ".join(desk.wrap("k8s", "--yes", command=upstream.command).document["notes"])
    tables = tomllib.loads((desk.home / "intents/k8s.toml").read_text())["tools"]
    assert [table["mode"] for table in tables.values()] == ["off", "read", "read"]
    assert "including Secrets" in notes
    assert "--ask resources_get" in notes
    assert "read_may_reveal_credentials" in desk.remit("doctor", "--offline").stdout
    notes = " ".join(desk.wrap("k8s", "--yes", "--read", "config*", "--ask", "resources_get").document["notes"])
    assert ("--off configuration_view" in notes, "including Secrets" in notes) == (True, False)
