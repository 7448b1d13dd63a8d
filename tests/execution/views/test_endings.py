"""How a stopped command's ending is worded."""

import pytest

from execution.core.states import State
from execution.views.messages import describe_progress
from tests.execution.core.rows import saga


@pytest.mark.parametrize(("code", "who"), [("withdrawn_by_agent", "the agent"), (None, "its withdrawal was requested")])
def test_a_withdrawal_names_who_asked_for_it(code, who):
    withdrawn = saga(state=State.FAILED, ending="withdrawn", error_code=code)
    assert describe_progress(withdrawn).startswith(who)
