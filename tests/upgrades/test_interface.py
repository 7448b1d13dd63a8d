"""A program that follows the last release's manual keeps working, unless the changelog gives its upgrade step."""

import copy
import runpy
import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
import typer.main

import remit
from server.cli.main import app
from server.configuration.settings import BackupSection
from server.gateway import errors
from tests.repo.tree import ROOT, text
from tests.support.breaks import announced_breaks, broken_calls, unknown_commands, unreleased_part
from tests.support.releases import RELEASED, running_up
from tests.system.e2e.world import Home
from tests.upgrades import manual_interface as manual
from tests.upgrades import python_interface
from tests.upgrades.conftest import RELEASES, printed_json, run_with, unpacked
from tests.upgrades.connector_history import wrapped_home
from tests.upgrades.served_interface import enable_listeners, served_paths, served_tools

pytestmark = pytest.mark.xdist_group(__name__)
LAST = list(RELEASES)[-1]
TABLE = "| Breaking change | Upgrade step |\n|---|---|\n"
ADVICE = f"Restore these, or name them in the changelog's unreleased section, under:\n{TABLE}"


def unannounced(broken):
    announced = announced_breaks(unreleased_part(text("CHANGELOG.md"), manual.version_at(LAST)))
    return sorted(set(broken) - announced)


def generated(page):
    """Return a page of the reference as the code has it now, whether or not the manual was built since."""
    generator = runpy.run_path(str(ROOT / "docs/generate_reference.py"))
    function = {"errors": "error_codes", "intent-keys": "intent_keys"}.get(page, page)
    return "\n\n".join(generator[function]())


def python_targets():
    return manual.python_targets(manual.reference_at(LAST, "python"))


@pytest.fixture(scope="module")
def python_names():
    """The released names that Sphinx renders or that an example uses, with their parameters."""
    used = manual.words_in_code(manual.manual_at(LAST))
    found = printed_json(run_with(unpacked(LAST), "python_interface", *python_targets()))
    shown = [name for name in found if found[name]["rendered"] or name.rpartition(".")[2] in used]
    return {name: found[name]["parameters"] for name in shown}


def broken_python_names(released):
    current = python_interface.interface(python_targets())
    return set(broken_calls(released, {name: each["parameters"] for name, each in current.items()}))


def broken_commands(parser):
    lines = manual.command_lines(manual.manual_at(LAST), manual.reference_at(LAST, "cli"))
    return {name for line in lines for name in unknown_commands(parser, line)}


def broken_keys(page):
    return manual.configuration_keys(manual.reference_at(LAST, page)) - manual.configuration_keys(generated(page))


def broken_codes():
    return manual.error_codes(manual.reference_at(LAST, "errors")) - manual.error_codes(generated("errors"))


def shown_fields(tools):
    """Keep the fields that the manual names, and those without which no call works."""
    used = manual.words_in_code(manual.manual_at(LAST))
    return {
        tool: {path: field for path, field in fields.items() if field["required"] or used >= set(path.split("."))}
        for tool, fields in tools.items()
    }


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """The tools and routes of one home, with a site and a database, before and after its upgrade."""
    folder = tmp_path_factory.mktemp("served")
    with closing(sqlite3.connect(folder / "shop.db")) as shop:
        shop.execute("CREATE TABLE fee (id integer PRIMARY KEY)")
    old = wrapped_home(unpacked(LAST), folder, "shop", "--database", folder / "shop.db")
    enable_listeners(old)
    with running_up(old, RELEASED, old.variables) as url:
        paths = served_paths(old, manual.url_paths(manual.manual_at(LAST)))
        released = SimpleNamespace(tools=shown_fields(served_tools(old, url)), paths=paths)
    new = Home(old.path)
    with running_up(new) as url:
        current = SimpleNamespace(tools=served_tools(new, url), paths=served_paths(new, paths))
    return released, current


def test_python_names_take_the_released_calls(python_names):
    assert {"remit.Step", "remit.testing.Harness.propose", "remit.orders.build"} <= python_names.keys()
    assert unannounced(broken_python_names(python_names)) == [], ADVICE


def test_commands_and_options_stay():
    assert unannounced(broken_commands(typer.main.get_command(app))) == [], ADVICE


@pytest.mark.parametrize("page", manual.KEY_PAGES)
def test_configuration_keys_stay(page):
    assert manual.configuration_keys(manual.reference_at(LAST, page))
    assert unannounced(broken_keys(page)) == [], ADVICE


def test_error_codes_stay():
    assert unannounced(broken_codes()) == [], ADVICE


def test_tools_keep_their_arguments_and_results(served):
    released, current = served
    assert {"propose_publish", "propose_shop_sql", "propose_plan", "propose_undo"} <= released.tools.keys()
    assert {"state", "verified"} <= released.tools["result"].keys()
    assert unannounced(broken_calls(released.tools, current.tools)) == [], ADVICE


def test_routes_stay(served):
    released, current = served
    assert {"/mcp", "/readyz", "/token", "/join", "/metrics"} <= released.paths
    assert "/srv/notes" not in released.paths
    assert unannounced(released.paths - current.paths) == [], ADVICE


@pytest.mark.parametrize(
    ("replacement", "expected"),
    [
        (lambda text, stored="": None, set()),
        (lambda text, stored="", strict=False: None, set()),
        (lambda content, stored="": None, {"text", "content"}),
        (lambda text, *, stored="": None, {"stored"}),
        (lambda stored="", text="": None, {"text", "stored"}),
        (lambda text, stored="", *, strict: None, {"strict"}),
        (lambda text, stored: None, {"stored"}),
    ],
)
def test_a_changed_signature_is_noticed(python_names, monkeypatch, replacement, expected):
    released = {"remit.is_cut_copy": python_names["remit.is_cut_copy"]}
    monkeypatch.setattr(remit, "is_cut_copy", replacement)
    assert broken_python_names(released) == {f"remit.is_cut_copy({name})" for name in expected}


def test_a_removed_python_name_is_noticed(python_names, monkeypatch):
    monkeypatch.setattr(remit, "__all__", [name for name in remit.__all__ if name != "compare"])
    monkeypatch.delattr("remit.testing.Harness.approve")
    assert {"remit.compare", "remit.testing.Harness.approve"} <= broken_python_names(python_names)


def test_a_removed_command_or_option_is_noticed():
    parser = typer.main.get_command(app)
    before = broken_commands(parser)
    del parser.commands["keys"].commands["rotate"]
    options = parser.commands["access"].commands["open"].params
    next(option for option in options if "--place" in option.opts).opts.remove("--place")
    assert broken_commands(parser) - before == {"remit keys rotate", "remit access open --place"}


def test_a_removed_configuration_key_is_noticed(monkeypatch):
    monkeypatch.delitem(BackupSection.model_fields, "kept")
    assert "[backup] kept" in broken_keys("configuration")


def test_a_removed_error_code_is_noticed(monkeypatch):
    fixes = {code: fix for code, fix in errors._FIXES.items() if code != "batch_not_supported"}
    monkeypatch.setattr(errors, "_FIXES", fixes)
    assert "batch_not_supported" in broken_codes()


def test_a_removed_or_newly_required_field_of_a_tool_is_noticed(served):
    released, current = served
    tools = copy.deepcopy(current.tools)
    del tools["result"]["verified"]
    tools["propose_undo"]["wait_seconds"]["required"] = True
    assert {"result(verified)", "propose_undo(wait_seconds)"} <= set(broken_calls(released.tools, tools))


@pytest.mark.parametrize(
    ("unreleased", "released", "is_accepted"),
    [
        (f"{TABLE}| `remit old` and `remit older` are gone. | Use `remit new`. |", "", True),
        (f"{TABLE}| `remit old` is gone. | |", "", False),
        (f"{TABLE}| `remit older` is gone. | Use `remit old`. |", "", False),
        ("- `remit old` is gone.", "", False),
        ("", f"{TABLE}| `remit old` is gone. | Use `remit new`. |", False),
    ],
)
def test_a_break_needs_an_unreleased_entry_with_its_step(unreleased, released, is_accepted):
    changelog = f"# Changelog\n\n## Unreleased\n\n{unreleased}\n\n## 1.0.0\n\n{released}\n"
    assert ("remit old" in announced_breaks(unreleased_part(changelog, "1.0.0"))) == is_accepted


def test_an_unannounced_break_fails():
    assert unannounced(["remit keys rotate"]) == ["remit keys rotate"]
