"""Splits the tests between `make test` and `make test-slow`.

A test is slow if it has the `slow` or `services` marker, or if its id starts with an entry of `SLOW` and with no entry
of `REPRESENTATIVE`.
"""

SLOW = (
    "tests/crash/",
    "tests/e2e/",
    "tests/evals/",
    "tests/matrix/",
    "tests/simulation/",
    "tests/testbeds/",
)
REPRESENTATIVE = (
    "tests/crash/test_killed_between_send_and_answer.py",
    "tests/e2e/test_readme.py",
)


def is_slow(item):
    if item.get_closest_marker("services"):
        return True
    return item.nodeid.startswith(SLOW) and not item.nodeid.startswith(REPRESENTATIVE)
