"""The tool that removes refusals finds each form of one, and trusts only results that still apply."""

import textwrap

import pytest

from tests.faults.soak.refusals import scope
from tests.faults.soak.refusals.finding import PROBE, instrument
from tests.faults.soak.refusals.probes import Probe
from tests.faults.soak.refusals.results import Results
from tests.repo.tree import ROOT


@pytest.mark.parametrize(
    ("signature", "body"),
    [
        ("check(ok)", "if not ok:\n raise PermissionError\nreturn 'sent'"),
        ("problem(ok) -> str | None", "if not ok:\n return 'bad_signature'\nreturn None"),
        ("problem(ok) -> str | None", "return None if ok else 'bad_signature'"),
        ("problem(ok) -> str | None", "match ok:\n case False:\n  return 'bad_signature'"),
        ("verify(ok)", "if not ok:\n return None, None\nreturn 'id', 'guard'"),
        ("verify(ok)", "if ok:\n return 'id'\nreturn None"),
        ("verify(ok)", "for rule in 'ab':\n if not ok:\n  continue\n return rule"),
        ("is_withdrawn(ok) -> bool", "if not ok:\n return True\nreturn False"),
        ("is_signed(ok) -> bool", "return True and ok"),
    ],
)
def test_removing_a_refusal_lets_the_refused_call_through(signature, body):
    source = f"def {signature}:\n{textwrap.indent(body, ' ')}"
    tree, refusals = instrument("example.py", source)
    probe = Probe()
    module = {PROBE: probe}
    exec(compile(tree, "example.py", "exec"), module)

    def outcome(ok):
        try:
            return module[signature.partition("(")[0]](ok)
        except PermissionError:
            return "refused"

    allowed = outcome(True)
    assert probe.reached == set()
    assert outcome(False) != allowed
    (probe.removed,) = probe.reached
    assert outcome(False) == allowed
    moved = instrument("example.py", f"import os\n\n{source}")[1]
    assert [each.key for each in moved] == [each.key for each in refusals]


def test_a_result_outlasts_the_run_but_not_an_edit_of_its_test(tmp_path):
    run = {"test": "test_a", "outcome": "passed", "seconds": 1, "reached": ["refusal"]}
    results = Results(tmp_path / "results")
    results.add(**run, digest="first")
    results.add(test="test_a", digest="first", without="refusal", outcome="unfinished")
    assert not results.is_noticed("refusal")
    results.add(test="test_a", digest="first", without="refusal", outcome="failed")
    resumed = Results(results.file)
    assert resumed.is_noticed("refusal")
    assert resumed.tests_of_edited_refusals({"reworded"}) == {"test_a"}
    resumed.add(**run, digest="edited")
    assert (resumed.is_noticed("refusal"), resumed.untried("refusal")) == (False, ["test_a"])


def test_the_scope_names_only_files_that_exist():
    assert [pattern for pattern in (*scope.SOURCES, *scope.TESTS) if not any(ROOT.glob(pattern))] == []
