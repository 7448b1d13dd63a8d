"""The manifest of required behaviours and the tests are tied in both directions."""

import ast
import re
from collections.abc import Iterable, Iterator
from functools import cache

import pytest

from tests.repo.tree import dotted, modules, nodes, text
from tests.support.behaviours import BEHAVIOURS
from tests.support.incidents import INCIDENTS, NOT_HERE, NUMBERS
from tests.support.threats import THREATS, THREATS_COUNT

pytestmark = pytest.mark.xdist_group("source")  # one process parses the source tree


def marked(walked: Iterable[ast.AST]) -> Iterator[str]:
    """Ids named by `pytest.mark.behaviour(...)`."""
    for node in walked:
        if isinstance(node, ast.Call) and dotted(node.func) == "pytest.mark.behaviour":
            yield from (
                name.value for name in node.args if isinstance(name, ast.Constant) and isinstance(name.value, str)
            )


@cache
def shown() -> set[str]:
    paths = [path for path in modules("tests") if "behaviour" in text(path)]
    return {name for path in paths for name in marked(nodes(path))}


def test_every_required_behaviour_is_covered_by_a_test() -> None:
    assert set(BEHAVIOURS) - shown() == set()


def test_every_threat_is_covered_by_a_test() -> None:
    assert set(THREATS) == {f"threat.{number}" for number in range(1, THREATS_COUNT + 1)}
    assert set(THREATS) - shown() == set()


def test_every_incident_is_covered_by_a_test_or_excluded_with_a_reason() -> None:
    assert set(INCIDENTS) | set(NOT_HERE) == {f"incident.{number}" for number in NUMBERS}
    assert set(INCIDENTS) & set(NOT_HERE) == set()
    assert set(INCIDENTS) - shown() == set()


def test_each_threat_and_each_incident_is_a_sentence() -> None:
    for name, sentence in (*THREATS.items(), *INCIDENTS.items(), *NOT_HERE.items()):
        assert re.fullmatch(r"[A-Z].{20,}\.", sentence), name


def test_every_marked_behaviour_is_in_the_manifest() -> None:
    assert shown() - set(BEHAVIOURS) - set(THREATS) - set(INCIDENTS) == set()


def test_behaviour_marks_are_found_on_modules_and_functions() -> None:
    source = "pytestmark = [pytest.mark.behaviour('a.b')]\n@pytest.mark.behaviour('c')\ndef test_it(): ..."
    assert set(marked(ast.walk(ast.parse(source)))) == {"a.b", "c"}


def test_each_behaviour_is_a_sentence_with_a_source() -> None:
    for name, behaviour in BEHAVIOURS.items():
        assert re.fullmatch(r"[a-z0-9]+([.-][a-z0-9]+)*", name)
        assert behaviour.sentence.endswith("."), name
        assert behaviour.source, name


def test_each_source_is_in_the_repository_or_a_public_standard() -> None:
    for source in {part for behaviour in BEHAVIOURS.values() for part in behaviour.source.split("; ")}:
        page, _, anchor = source.partition("#")
        if page.endswith(".md"):
            headings = re.findall(r"^#+ (.*)", text(page), re.MULTILINE)
            assert anchor in ["", *(re.sub(r"[^\w -]", "", each).lower().replace(" ", "-") for each in headings)], (
                source
            )
        elif source not in THREATS and source not in INCIDENTS:
            assert source.startswith(("RFC ", "MCP", "W3C ", "OpenTelemetry", "Standard Webhooks")), source
