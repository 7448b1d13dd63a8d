"""Chooses between the sample that CI runs and the whole of a test, which `make test-full` runs with TEST_FULL=1."""

import os

IS_FULL = os.environ.get("TEST_FULL") == "1"
FULL_VARIABLES = {
    "CLUSTER_RACES": "1000",
    "DATABASE_EXAMPLES": "500",
    "DATABASE_SCHEMAS": "300",
    "DATABASE_SESSIONS": "3000",
    "DATABASE_FAULTS": "all",
    "DIRECT_SEEDS": "10",
    "KUBERNETES_POSITIONS": "1,2,3,4",
    "MASK_STATEMENTS": "3000",
    "OUTAGE_HOURS": "6",
    "PLAN_ROUNDS": "60",
}
"""Variables that size single tests, with their values in a full run."""


def sampled(sample, *, full):
    """Return `full` in a full run, and otherwise `sample`."""
    return full if IS_FULL else sample


def set_full_variables():
    """In a full run, give each of those variables its full value, unless the caller has set it."""
    if IS_FULL:
        for name, value in FULL_VARIABLES.items():
            os.environ.setdefault(name, value)
