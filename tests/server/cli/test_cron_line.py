"""The line for cron gives the shell exactly the call, or is refused."""

import json
import shlex
from pathlib import Path

import pytest

from server.cli.run.call_target import CallTarget
from server.cli.run.cron_line import CronJob
from server.exits import CommandFailed
from tests.support.cron import cron_command


def line(tool_input, time="3:05", key_file="night.key"):
    job = CronJob(tool="propose_shop_sql", tool_input=tool_input, file=None, bot="night", key_file=Path(key_file))
    return job.line(time, CallTarget("http://127.0.0.1:1/mcp", Path("none")))


def words(tool_input):
    return shlex.split(cron_command(line(tool_input)))


def test_cron_and_the_shell_leave_the_input_as_it_is():
    given = {"arguments": {"sql": "name LIKE '50\\%%' OR \"ü\" = '$(id) \\\\ `id`'\n-- %"}}
    found = words(given)
    assert json.loads(found[found.index("propose_shop_sql") + 1]) == given
    assert found[found.index("--key-file") + 1] == str(Path.cwd() / "night.key")
    assert line(given).startswith("5 3 * * * /")


def test_each_job_has_request_ids_of_its_own():
    assert words({"arguments": 1})[-2] != words({"arguments": 2})[-2]
    assert line({"request_id": "carts"}).endswith(r" --request-id carts-$(date +\%F)")


@pytest.mark.parametrize(
    ("cause", "changed"),
    [
        ("time of day", {"time": "24:00"}),
        ("time of day", {"time": "0 * * * *"}),
        ("character", {"key_file": "a\nb"}),
        ("character", {"key_file": "a\\%"}),
        ("character", {"key_file": "a\\\\b"}),
        ("bytes", {"tool_input": {"sql": "x" * 1000}}),
    ],
)
def test_what_cron_would_misread_is_refused(cause, changed):
    with pytest.raises(CommandFailed, match=cause):
        line(**{"tool_input": {}} | changed)
