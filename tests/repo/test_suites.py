"""The lists in `tests/support/suites.py` name tests that exist, so that a rename cannot silently drop a run."""

import re
import subprocess
import sys
from types import SimpleNamespace

import pytest

from tests.repo.tree import ROOT, text
from tests.support import suites
from tests.support.availability import require_service
from tests.support.case_sample import CYCLE_TURNS, current_turn, git, kept_cases, omitted_tests, turn_of_date

TURNS = range(2_000, 2_000 + CYCLE_TURNS)
UNLISTED = "tests/system/e2e/test_unlisted.py"


def exists(entry):
    path, _, name = entry.partition("::")
    return (ROOT / path).exists() and (not name or f"def {name}" in text(path))


def test_every_entry_matches_a_test():
    entries = [entry for name, listed in vars(suites).items() if name.isupper() for entry in listed]
    assert entries
    assert [entry for entry in entries if not exists(entry)] == []


def test_each_turn_runs_a_part_of_every_function_and_a_cycle_runs_all_cases():
    for entry in (UNLISTED, "tests/adapters/database/test_unlisted.py", *suites.SIXTH_OF_THE_CASES):
        for products in (["pg"], ["pg", "mysql", "mariadb"]):
            for count in range(2, 8):
                tests = [f"{entry}[{product}-{number}]" for number in range(count) for product in products]
                omitted = [omitted_tests(tests, turn) for turn in TURNS]
                assert all(0 < len(of_turn) < len(tests) for of_turn in omitted)
                assert set.intersection(*omitted) == set()
        assert omitted_tests([entry, f"{entry}_other[only]"], TURNS[0]) == set()


def test_a_case_without_a_name_takes_its_turn():
    function = f"{UNLISTED}::test_it"
    tests = [function, f"{function}[postgresql]"]
    assert sorted(list(omitted_tests(tests, turn)) for turn in TURNS[:2]) == [[test] for test in tests]


@pytest.mark.parametrize("pattern", ["tests/upgrades/test_released_*.py", "tests/**/test_kill*.py"])
def test_released_homes_and_kills_run_in_every_turn(pattern):
    tests = [f"{file.relative_to(ROOT)}::test_it[{number}]" for file in ROOT.glob(pattern) for number in range(8)]
    assert tests
    assert not any(omitted_tests(tests, turn) for turn in TURNS)


@pytest.mark.parametrize(
    "file",
    [
        "tests/server/operations/approvals/test_risks.py",
        "tests/system/editorial/test_draft_states.py",
        "tests/simulation/sagas/test_sagas.py",
    ],
)
def test_the_tables_and_the_generated_sagas_run_in_every_turn_however_late_it_is(file):
    names = re.findall(r"def (test_(?:each_state|the_risks|generated)\w+)", text(file))
    tests = [f"{file}::{name}[{number}]" for name in names for number in range(8)]
    assert tests
    assert not any(omitted_tests(tests, turn) for turn in TURNS)
    assert all(suites.always_runs(SimpleNamespace(nodeid=test, fixturenames=())) for test in tests)


@pytest.mark.slow
def test_the_sample_has_every_regression_seed():
    def collected(*options):
        command = [sys.executable, "-m", "pytest", "--collect-only", "tests/simulation/test_simulation.py", *options]
        listed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
        return [line for line in listed.splitlines() if "::test_regression_seeds" in line]

    seeds = collected()
    assert len(seeds) > CYCLE_TURNS
    assert collected("--sample") == seeds


def test_a_fast_test_cannot_use_a_service_even_if_it_is_installed():
    with pytest.raises(pytest.fail.Exception, match=r"mark\.services"):
        require_service("mysql", found=True)


def test_only_require_services_skips_a_test_for_a_service():
    own_skip = re.compile(r"(unavailable|skip|skipif)\(.*make services")
    files = [file.name for file in ROOT.glob("tests/**/*.py") if own_skip.search(file.read_text())]
    assert files == ["availability.py"]


def test_the_sample_runs_each_case_on_mysql_or_mariadb():
    others = {"pg-a", "lite-a", "mysql-alone", "mysql://db", "mariadb://db"}
    cases = {"mysql-a", "mysql-b", "mariadb-a", "mariadb-b", *others}
    kept = kept_cases("tests/upgrades/test_unlisted.py::test_it", cases, TURNS[0])
    assert others <= kept
    assert sorted(case[-1] for case in kept - others) == ["a", "b"]
    assert kept_cases("tests/system/security/test_unlisted.py::test_it", cases, TURNS[0]) == cases


def commit(repository, *paths):
    for path in paths:
        file = repository / path
        file.parent.mkdir(parents=True, exist_ok=True)
        with file.open("a") as opened:
            opened.write("# changed\n")
    git(repository, "add", ".")
    git(repository, "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "-m", "Change")


def test_only_a_commit_of_code_or_tests_is_a_new_turn(tmp_path):
    git(tmp_path, "init")
    turns = []
    for paths in (
        ["server/app.py"],
        ["docs/index.md", "README.md", "CHANGELOG.md", "tests/README.md"],
        ["tests/test_app.py", "docs/index.md"],
        ["server/simulation/demo/article.md"],
    ):
        commit(tmp_path, *paths)
        turns.append(current_turn(tmp_path))
    assert turns == [1, 1, 2, 3]


def test_without_the_history_the_turn_follows_the_code(tmp_path):
    git(tmp_path, "init", "origin")
    origin = tmp_path / "origin"
    turns = []
    for number, path in enumerate(("server/app.py", "docs/index.md", "server/app.py")):
        commit(origin, path)
        git(tmp_path, "clone", "--depth=1", origin.as_uri(), f"clone-{number}")
        turns.append(current_turn(tmp_path / f"clone-{number}"))
    assert turns[0] == turns[1] != turns[2]

    (tmp_path / "clone-2/.git").rename(tmp_path / ".git")  # the tree is now inside another repository
    assert current_turn(tmp_path / "clone-2") == turns[2]


def test_a_date_chooses_a_turn():
    assert turn_of_date("2027-02-01") == turn_of_date("2027-01-31") + 1
