"""`.ci/run` ends at its deadline and says what it left, and `make test-slow` resumes. Both run on a tiny project."""

import os
import re
import shutil
import signal
import subprocess
import sys

import pytest

from tests.repo.tree import ROOT
from tests.support.case_sample import git

pytestmark = pytest.mark.slow
TEST = """
import os, pathlib, pytest

@pytest.mark.slow
{marks}
def test_it():
    with open("build/ran", "a") as ran:
        print("{name}" + os.environ.get("TEST_POSTGRESQL", ""), file=ran)
    if (extra := pathlib.Path("build/{name}.py")).exists():
        exec(extra.read_text())
"""
CONFTEST = """
def pytest_addoption(parser):
    parser.addoption("--sample", action="store_true")
    parser.addoption("--sample-turn", type=int)
    parser.addoption("--file-times")
"""
SETTINGS = """
[pytest]
addopts = -q -p tests.support.partial_runs --import-mode=importlib --dist=loadgroup --changed-since=release
testpaths = tests
markers =
    slow
    services
"""
OTHER_TARGETS = """
POSTGRESQL_TESTS := tests/test_b.py
.venv/.dev .venv/bin/uv services check demo demo-lowest test-all test test-wordpress docs:
\t@true
"""
"""Only the two slow targets keep their recipes."""
FILES = {
    "tests/test_a.py": "",
    "tests/test_b.py": "@pytest.mark.services",
    "tests/test_c.py": "",
    "tests/test_changed.py": "",
    "tests/system/security/test_always.py": "",
}


class Project:
    def __init__(self, root):
        self.root = root
        for path, marks in FILES.items():
            self.write(path, TEST.format(name=path.split("test_")[1].removesuffix(".py"), marks=marks))
        self.write("conftest.py", CONFTEST)
        self.write("pytest.ini", SETTINGS)
        self.write(".gitignore", "build\n.venv\n__pycache__\n")
        self.write("Makefile", slow_targets() + OTHER_TARGETS)
        self.write(".venv/bin/python", f'#!/bin/sh\nexec {sys.executable} -P "$@"\n').chmod(0o755)
        self.write("build/ran", "")
        shutil.copytree(ROOT / ".ci", root / ".ci")
        git(root, "init")
        git(root, "add", ".")
        git(root, "-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "-m", "Release")
        git(root, "tag", "release")
        self.write("tests/test_changed.py", (root / "tests/test_changed.py").read_text() + "# changed\n")

    def write(self, path, text):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def run(self, command, **variables):
        """Return the finished command, with the tests that it started as `ran`."""
        self.write("build/ran", "")
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "CI_PYTHON": sys.executable, "JOBS": "0"}
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.root,
            env=environment | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        done.ran = (self.root / "build/ran").read_text().split()
        return done


def slow_targets():
    makefile = (ROOT / "Makefile").read_text()
    variables = makefile.partition(".PHONY")[0]
    return variables + "".join(re.findall(r"^test-(?:slow|postgresql):.*\n\t.*\n", makefile, re.MULTILINE))


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_ci_stops_at_its_deadline_and_prints_commands_that_run_the_rest(project):
    done = project.run(".ci/run", CI_DEADLINE_S="0")
    assert (done.returncode, done.ran) == (0, ["always"]), done.stdout
    assert "tests left at the deadline: 5\n" in done.stdout
    assert done.stdout.endswith("\n1 passed, 0 failed\n")
    rest = project.run(" && ".join(re.findall(r"^  (make .*)", done.stdout, re.MULTILINE)))
    assert (rest.returncode, sorted(rest.ran)) == (0, ["a", "b", "bcurrent", "c", "changed"]), rest.stdout


@pytest.mark.parametrize("fault", ["assert False", "pytest.skip()"])
def test_ci_runs_everything_by_risk_in_time_and_fails_for_one_test(project, fault):
    project.write("build/a.py", fault)
    done = project.run(".ci/run")
    assert done.returncode != 0
    assert done.ran[:2] == ["always", "changed"]
    assert sorted(done.ran[2:]) == ["a", "b", "bcurrent", "c"]
    assert "tests left at the deadline: 0\n" in done.stdout


def test_a_deadline_in_mid_run_leaves_the_later_tests(project):
    project.write("build/changed.py", "import time; time.time = lambda: 2e10")
    done = project.run('make test-slow JOBS=1 TESTS="--by-risk=all --deadline=1e10"')
    assert (done.returncode, done.ran) == (0, ["always", "changed"]), done.stdout
    assert "Left at the deadline: 3. To run them, pass --from-position=2" in done.stdout


def test_a_large_group_does_not_overtake_the_tests_that_always_run(project):
    marks = '@pytest.mark.xdist_group("large")'
    for name in "ac":
        project.write(f"tests/test_{name}.py", TEST.format(name=name, marks=marks))
    assert project.run("make test-slow JOBS=1 TESTS=--by-risk=all").ran[0] == "always"


def test_each_of_the_other_files_comes_first_in_some_turn(project):
    runs = [project.run(f'make test-slow TESTS="--by-risk=low --sample-turn={turn}"').ran for turn in range(1, 4)]
    assert all(sorted(ran) == ["a", "b", "c"] for ran in runs)
    assert {ran[0] for ran in runs} == {"a", "b", "c"}


def test_a_resumed_run_repeats_only_what_has_not_passed_on_the_same_code(project):
    failure = project.write("build/a.py", "assert False")
    kill = project.write("build/c.py", f"os.kill(os.getpid(), {signal.SIGKILL.value})")
    assert project.run("make test-slow").ran == ["always", "a", "b", "c"]
    failure.unlink()
    kill.unlink()
    resumed = project.run("make test-slow JOBS=1 TESTS=--resume")
    assert (resumed.returncode, resumed.ran) == (0, ["a", "c", "changed"]), resumed.stdout
    finished = project.run("make test-slow TESTS=--resume")
    assert (finished.returncode, finished.ran) == (0, [])
    assert project.run("make test-postgresql TESTS=--resume").ran == ["bcurrent"]
    project.write("server/console/page.html", "changed")
    assert len(project.run("make test-slow TESTS=--resume").ran) == len(FILES)
