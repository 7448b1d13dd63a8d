"""Chooses the cases that `pytest --sample` leaves out. Every test function keeps at least one.

The choice depends only on a function's name, its cases and the turn, so it is the same in every process. Each commit
that changes code or tests is the next turn, and any `CYCLE_TURNS` turns in a row run all cases.

A case for both MySQL and MariaDB runs on one of them. In a shallow clone or a tree without git, a hash of the Python
files takes the place of the number of commits.
"""

import hashlib
import re
import subprocess
from collections import defaultdict
from datetime import date

from tests.repo.tree import PRODUCT as PACKAGES
from tests.support.suites import ALL_OF_THE_CASES, MYSQL_OR_MARIADB, SIXTH_OF_THE_CASES

PRODUCT = re.compile(r"(?<![^-])(mysql|mariadb)(?![^-])")
"""A whole parameter in a case's ID."""
CYCLE_TURNS = 6
"""A sixth of the cases, or a third on one of two products."""
WITHOUT_DOCS = (".", ":(exclude)docs", ":(exclude)CHANGELOG.md", ":(exclude,glob)**/README.md")


def current_turn(root):
    """Return the number of commits that changed code or tests, so that a commit of docs alone repeats the sample."""
    if not has_whole_history(root):
        return digest_of_code(root)
    return int(git(root, "rev-list", "--count", "--full-history", "--no-merges", "HEAD", "--", *WITHOUT_DOCS))


def has_whole_history(root):
    if not (root / ".git").exists():  # git would count the commits of a repository further up
        return False
    try:
        return git(root, "rev-parse", "--is-shallow-repository", "HEAD").startswith("false")
    except OSError, subprocess.CalledProcessError:
        return False


def digest_of_code(root):
    """Stands in for a count that would never change. It also moves with the code alone, but in no order."""
    files = sorted(file for folder in (*PACKAGES, "tests") for file in (root / folder).rglob("*.py"))
    return stable_hash("".join(file.read_text() for file in files))


def git(root, *arguments):
    return subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=True).stdout


def turn_of_date(text):
    return date.fromisoformat(text).toordinal()


def omitted_tests(node_ids, turn):
    """Return those of the tests that the sample of that turn leaves out."""
    cases_of = defaultdict(dict)
    for node_id in node_ids:
        function, _, case = node_id.partition("[")  # a journal in SQLite is the case without a name
        cases_of[function][case.removesuffix("]")] = node_id
    omitted = set()
    for function, cases in cases_of.items():
        kept = kept_cases(function, cases, turn)
        omitted.update(node_id for case, node_id in cases.items() if case not in kept)
    return omitted


def kept_cases(function, cases, turn):
    # The hash shuffles them. Every second case of a matrix in its own order could have the same database.
    groups = sorted(equivalent_cases(function, cases), key=lambda group: stable_hash(function + group[0]))
    parts = min(parts_of(function), len(groups))
    cycle, part = divmod(turn + stable_hash(function), parts)
    return {group[index % len(group)] for index, group in enumerate(groups[part::parts], start=cycle)}


def parts_of(function):
    if function.startswith(ALL_OF_THE_CASES):
        return 1
    return 6 if function.startswith(SIXTH_OF_THE_CASES) else 3


def equivalent_cases(function, cases):
    """Group the cases that differ only in running on MySQL or on MariaDB."""
    groups = defaultdict(list)
    for case in sorted(cases):
        key = PRODUCT.sub("*", case) if function.startswith(MYSQL_OR_MARIADB) else case
        groups[key].append(case)
    return groups.values()


def stable_hash(text):
    return int.from_bytes(hashlib.sha256(text.encode(errors="replace")).digest()[:4])
