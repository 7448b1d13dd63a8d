"""The manual agrees with the product. `tests/system/e2e/test_readme.py` also runs its `console` blocks."""

import ast
import re
import subprocess
import sys
import tomllib
from itertools import pairwise
from pathlib import Path

import pytest
import tomlkit
import typer.main

from execution.core.transitions import state_diagram
from server.cli.help_text import CommandGroup
from server.cli.main import app
from server.configuration.loader import parse_settings
from server.simulation.engine.monitors.witness import Invariant
from tests.repo.tree import ROOT, anchors, documents, parsed, text
from tests.support.breaks import announced_breaks

BASE_CONFIGURATION = """
installation.id = "inst_01kb9zq3m4n5p6q7r8s9t0v1w2"
gateway = { issuer = "https://issuer.example", audience = "https://gateway.example", tenant = "acme" }
site.blog = { url = "https://blog.example.org", user = "remit", public_url = "https://blog.example.org/{slug}/" }
http.public_url = "https://remit.example.org/mcp"
mail = { host = "smtp.example.org", sender = "remit@example.org" }
notify.team.recipients = ["team@example.org"]
"""
every_document = pytest.mark.parametrize("document", documents())


@pytest.fixture(scope="module")
def cli():
    return typer.main.get_command(app)


def unknown_words(command, line):
    if line in ("help --all", "--version"):  # handled before the command line is parsed
        return []
    words = re.sub(r'"[^"]*"', "VALUE", line).split()
    while words and hasattr(command, "commands") and re.fullmatch("[a-z][a-z-]*", words[0]):
        words[0] = CommandGroup.resolve_command_alias(command, words[0])
        if words[0] not in command.commands:
            return words[:1]
        command = command.commands[words.pop(0)]
    flags = {"--help", *(flag for option in command.params for flag in (*option.opts, *option.secondary_opts))}
    return [word for word in words if word.startswith("--") and word.split("=")[0] not in flags]


@every_document
def test_documented_commands_and_flags_exist(document, cli):
    found = re.findall(r"`remit ([^`]+)`|^(?:\$ )?remit ([^#\n]+)", text(document), re.MULTILINE)
    removed = announced_breaks(text(document))
    lines = [line for line in map("".join, found) if f"remit {line}" not in removed]
    assert {line: unknown for line in lines if (unknown := unknown_words(cli, line.partition(" -- ")[0]))} == {}


def test_the_manual_teaches_only_the_current_name_of_each_command(cli):
    pages = set(documents()) - {"CHANGELOG.md", "docs/reference/glossary.md"}
    older = [
        (page, words)
        for page in sorted(pages)
        for words, first in re.findall(r"\bremit (([a-z-]+)(?: [a-z-]+)?)", text(page))
        if cli.resolve_command_alias(first) != first
    ]
    assert older == []


def merged(base, extra):
    if not (isinstance(base, dict) and isinstance(extra, dict)):
        return extra
    return base | {key: merged(base.get(key), value) for key, value in extra.items()}


@every_document
def test_documented_configuration_is_accepted(document):
    """A TOML block is a part of remit.toml unless its title names another file."""
    for block in re.findall(r'^```toml(?: title="remit.toml")?\n(.*?)^```', text(document), re.MULTILINE | re.DOTALL):
        shown = tomllib.loads(block)
        settings = parse_settings(tomlkit.dumps(merged(tomllib.loads(BASE_CONFIGURATION), shown)), Path(document))
        assert shown.keys() <= settings.model_fields_set


@every_document
def test_links_and_source_paths_exist(document):
    prose = re.sub(r"```.*?```|`[^`]*`", "", text(document), flags=re.DOTALL)
    for path, anchor in re.findall(r"\]\((?!https?:)([^)#]*)#?([^)]*)\)", prose):
        target = (ROOT / document).parent / path if path else ROOT / document
        assert target.exists(), path
        if anchor:
            assert anchor in anchors(target), path
    paths = re.findall(r"`((?:execution|adapters|capabilities|tests|server/\w+)/[\w/.]*)`", text(document))
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_the_package_map_names_real_folders():
    (package_map,) = re.findall(
        r"^```text\n(.*?)^```", text("docs/explanations/architecture.md"), re.MULTILINE | re.DOTALL
    )
    parents, folders = [ROOT], set()
    for indent, name in re.findall(r"^( *)(\w+)/ ", package_map, re.MULTILINE):
        depth = len(indent) // 2
        parents[depth + 1 :] = [parents[depth] / name]
        folders.add(parents[-1])
    assert folders
    assert [folder for folder in folders if not folder.is_dir()] == []


@pytest.mark.parametrize("top", ["server", "execution", "adapters"])
def test_every_package_has_a_docstring(top):
    packages = [str(path.relative_to(ROOT)) for path in (ROOT / top).glob("*/__init__.py")]
    assert packages
    assert [package for package in packages if not ast.get_docstring(parsed(package))] == []


def test_manual_index_links_every_page():
    pages = [page.removeprefix("docs/") for page in documents() if page.count("/") == 2]
    assert [page for page in pages if f"]({page}" not in text("docs/index.md")] == []


def test_the_state_diagram_matches_the_transition_table():
    assert f"```mermaid\n{state_diagram()}\n```" in text("docs/explanations/architecture.md")


def test_the_guarantees_name_only_invariants_of_the_simulation():
    named = set(re.findall(r"\(`([A-Z_]+)`\)", text("docs/explanations/guarantees.md")))
    assert named
    assert named <= Invariant.__members__.keys()


@every_document
def test_no_list_marker_is_joined_to_the_previous_line(document):
    prose = re.sub(r"(?s)```.*?```", "", text(document))
    assert re.findall(r"(?m)^.*\S +-$", prose) == []


def test_every_invariant_has_a_docstring():
    module = parsed("server/simulation/engine/monitors/witness.py")
    (definition,) = [node for node in module.body if isinstance(node, ast.ClassDef) and node.name == "Invariant"]
    documented = set()
    for member, following in pairwise(definition.body):
        if isinstance(member, ast.Assign) and isinstance(following, ast.Expr):
            documented.add(member.targets[0].id)
    assert Invariant.__members__.keys() - documented == set()


def test_the_reference_pages_are_up_to_date(tmp_path):
    subprocess.run([sys.executable, ROOT / "docs/generate_reference.py", tmp_path], check=True)
    pages = [ROOT / "docs/reference" / page.name for page in tmp_path.iterdir()]
    assert [page.name for page in pages if page.read_text() != (tmp_path / page.name).read_text()] == [], (
        "run make docs"
    )
