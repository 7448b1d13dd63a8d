"""`remit intent new`, `check` and `test`, as an author uses them."""

import json
import shlex
import threading
import tomllib
import uuid
from wsgiref.simple_server import make_server

import pytest
from mcp_types import Tool

from server.intents.declared.loader import parse_declared_intent
from server.setup.authoring.skeletons import mcp_tools_skeleton
from tests.repo.tree import ROOT
from tests.support.desk import furnish

TEST = ("intent", "test", "sale", "--place", "test", "--arguments", '{"sale_id": "s-{id}"}')


@pytest.fixture
def desk(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    made = furnish(tmp_path, installation="test", url="", smtp_port=1)
    section = f'[intent.sale]\nfile = "{ROOT}/tests/testbeds/stock_intent.py"\ndata = "data"\nflaw = "no_flaw"\n'
    made.settings.write_text(made.settings.read_text().partition("[site.blog]")[0] + section + "[intent.sale.test]\n")
    (tmp_path / "data").write_text('{"moves": [], "stock": 100}')
    return made


def moves(desk):
    return json.loads((desk.home / "data").read_text())["moves"]


def codes(result):
    return {finding["code"] for each in result.document["scenarios"] for finding in each["findings"]}


@pytest.mark.slow
def test_correct_intent_passes_and_reported_effects_match_the_system(desk):
    result = desk.remit(*TEST, "--count", "cat data")
    scenarios = {each["scenario"]: each for each in result.document["scenarios"]}
    assert (result.code, codes(result), len(scenarios)) == (0, set(), 26)
    assert sum(sum(each["effects"].values()) for each in scenarios.values()) == len(moves(desk))
    assert {name.partition(":")[0] for name in result.document["not_run"]} == {"gift"}
    rulings = [scenarios[name]["rulings"] for name in ("take:kill-before", "mail:kill-before", "mail:kill-after")]
    assert rulings == [[], ["absent"], ["present"]]


@pytest.mark.parametrize(
    ("flaw", "options", "exit_code", "found"),
    [
        ("take_always_found", "", 1, {"lookup_false_positive"}),
        ("take_never_found", "", 1, {"lookup_false_negative"}),
        ("take_finds_any", "--only take:lost-request", 1, {"lookup_false_positive"}),
        ("take_needs_id", "--only take:lost-response", 1, {"lookup_false_negative", "duplicate_effect"}),
        ("undo_take_always_found", "--only undo_take", 1, {"lookup_false_positive"}),
        ("undo_take_never_found", "--only undo_take", 1, {"lookup_false_negative"}),
        ("undo_take_duplicates", "--only undo_take:sent-twice", 1, {"not_idempotent"}),
        ("bill_duplicates", "--only bill:sent-twice", 1, {"not_idempotent"}),
        ("restocks_again", "--only undo_take:sent-twice", 7, {"not_counted"}),
        ("restocks_again", "--only undo_take:sent-twice --count 'cat data'", 1, {"not_idempotent"}),
        ("lookup_has_no_id", "--only take:lost-response --only bill:rejected", 0, set()),
        ("lookup_has_no_id", "--only lost-then-rejected", 1, {"compensation_unconfirmed", "lookup_false_positive"}),
        ("bill_lags", "--only no-fault", 0, set()),
    ],
)
def test_intent_test_detects_flawed_intents(desk, flaw, options, exit_code, found):
    desk.rewrite("no_flaw", flaw)
    result = desk.remit(*TEST, *shlex.split(options))
    assert (result.code, codes(result)) == (exit_code, found)


def test_nothing_is_written_without_a_test_system_and_valid_input(desk):
    assert desk.remit(*TEST[:3], *TEST[5:]).error == "usage"
    for options, code in [
        ("--place live", "usage"),
        ("--arguments {}", "invalid_arguments"),
        ("--arguments [1]", "usage"),
        ("--arguments absent.json", "os_error"),
        ("--only nothing", "usage"),
        ("--setup false", "fixture_failed"),
        ("--count cat", "usage"),
    ]:
        assert desk.remit(*TEST, *options.split()).error == code, options
    desk.rewrite("[intent.sale.test]", "[intent.sale.live]\n[intent.sale.test]")
    assert "same settings" in desk.remit(*TEST).stdout
    assert moves(desk) == []


def test_setup_command_supplies_the_arguments_of_an_intent_test(desk):
    result = desk.remit(*TEST[:5], "--only", "no-fault", "--setup", """echo '{"sale_id": "made"}'""")
    assert [each["arguments"] for each in result.document["scenarios"]] == [{"sale_id": "made"}]


def test_the_python_skeleton_passes_the_printed_command(desk):
    command = desk.remit("intent", "new", "ticket", "--python", "--enable").document["test_command"]
    result = desk.remit(*shlex.split(command)[1:], "--only", "sent-twice", as_json=False)
    assert result.code == 0
    assert "undo_reserve:sent-twice 1 0 1 COMPENSATED - passed" in " ".join(result.stdout.split())
    assert sorted(path.suffix for path in (desk.home / "ticket-test").iterdir()) == [".record", ".reservation"]


def test_the_http_skeleton_works_and_an_outage_is_named(desk):
    records = {}

    def api(request, respond):
        method, record_id = request["REQUEST_METHOD"], request["PATH_INFO"].removeprefix("/records").strip("/")
        if method in ("POST", "PATCH"):
            record_id = record_id or uuid.uuid4().hex
            fields = json.loads(request["wsgi.input"].read(int(request["CONTENT_LENGTH"])))
            records.setdefault(record_id, {"id": record_id}).update(fields)
        body = records.get(record_id) if record_id else list(records.values())
        if method == "DELETE":
            records.pop(record_id, None)
        respond("404 Not Found" if body is None else "200 OK", [("Content-Type", "application/json")])
        return [json.dumps(body).encode()]

    with make_server("127.0.0.1", 0, api) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        made = desk.remit("intent", "new", "ticket", "--url", f"http://127.0.0.1:{server.server_port}", "--enable")
        command = [*shlex.split(made.document["test_command"])[1:], "--only", "sent-twice"]
        result = desk.remit(*command)
        server.shutdown()
    assert (result.code, [record["status"] for record in records.values()]) == (0, ["confirmed"])
    down = desk.remit(*command)
    assert (down.code, codes(down), len(down.document["not_run"])) == (1, {"unexpected_state"}, 2)
    assert "connect_failed" in down.stdout


def test_intent_new_overwrites_nothing_and_intent_check_names_the_mistake(desk):
    assert desk.remit("intent", "new", "ticket", "--enable").code == 0
    assert desk.remit("intent", "check").code == 0
    for name, code in [("ticket", "exists"), ("sale", "exists"), ("../up", "usage"), ("publish", "usage")]:
        assert desk.remit("intent", "new", name, "--enable").error == code
    (file,) = (desk.home / "intents").iterdir()
    file.write_text(file.read_text().replace("args.text", "args.txet"))
    result = desk.remit("intent", "check")
    valid, broken = result.document["intents"]
    assert (result.code, valid["valid"]) == (1, True)
    assert "ticket.toml, steps.create.json.text" in broken["error"]["message"]


def test_awkward_tool_schemas_become_valid_declarations():
    properties = {
        "place": {"enum": ["a", "b"], "description": 'Say "hi"\n[[steps]] ${secrets.x} \x1b 🙂'},
        "dry-run": {"type": ["null", "boolean"]},
        "lines": {"type": "array", "items": {"$ref": "#/$defs/Line"}},
        "loop": {"$ref": "#/$defs/Loop"},
        "anything": True,
    }
    line = {"type": "object", "properties": {"count": {"type": "integer", "minimum": 1}}}
    schema = {"type": "object", "properties": properties, "$defs": {"Line": line, "Loop": properties["loop"]}}
    tools = [Tool(name="Orders.create", input_schema=schema), Tool(name="go", input_schema={"type": "object"})]
    skeleton = mcp_tools_skeleton("order", tools, command=["server"], url="", env=["API_KEY"], bearer_env=None)
    arguments = parse_declared_intent(skeleton.text).arguments(
        request_id="r", tool_place="a", dry_run=True, lines=[{"count": 2}]
    )
    assert arguments.lines[0].count == 2
    assert list(tomllib.loads(skeleton.text)["steps"][0]["arguments"]) == list(properties)
    assert skeleton.settings == {"api_key_env": "API_KEY"}
