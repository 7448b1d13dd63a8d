"""Which failures ask the agent to read again."""

import pytest

from execution.core.calls.refusals import needs_new_read
from execution.core.states import State
from tests.execution.core.rows import row


@pytest.mark.parametrize(
    ("code", "is_asked"),
    [("changed_since_read", True), ("based_on_unusable", True), ("stale_read", False), ("forbidden", False)],
)
def test_a_lagging_cache_is_not_taken_for_a_refused_write(code, is_asked):
    """`stale_read` is WordPress's lagging cache. The write may have landed, so a new read must not free its key."""
    failed = row("cmd_root", state=State.FAILED, ending="failed", error_code=code)
    assert needs_new_read(failed) is is_asked
