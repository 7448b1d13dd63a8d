"""Which lines of its processes `remit up` shows."""

import json

import pytest

from server.runtime.children.child_processes import ChildSupervisor, SupervisedChild


@pytest.mark.parametrize(("verbose", "shown"), [(False, 1), (True, 2)])
def test_waiting_approvals_are_no_warning_because_up_announces_each(caplog, verbose, shown):
    supervisor, worker = ChildSupervisor(None, verbose), SupervisedChild("worker", [], {})
    for message in ("questions.open: 1 approval or review waiting, 1 new", "commands.failed: 1 change failed"):
        supervisor._relay_log_line(worker, json.dumps({"level": "warning", "message": message}))
    assert len(caplog.messages) == shown
    assert "commands.failed" in caplog.messages[-1]
