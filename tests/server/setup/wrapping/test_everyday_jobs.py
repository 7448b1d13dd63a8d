"""Everyday jobs on real servers that were wrapped with default settings."""

import pytest

from tests.support.sampling import sampled
from tests.support.wrapping.jobs.checks import survey
from tests.support.wrapping.jobs.gitea import gitea_api, gitea_mcp
from tests.support.wrapping.jobs.redis import redis_mcp

pytestmark = [pytest.mark.slow, pytest.mark.services]
SAMPLES = {gitea_api: ("move several", "delete"), gitea_mcp: ("close",), redis_mcp: ("close",)}


@pytest.mark.parametrize("start", SAMPLES)
async def test_jobs_are_shown_guarded_recovered_and_undone(desk, monkeypatch, start):
    with start(monkeypatch) as system:
        found = await survey(desk, system, only=sampled(SAMPLES[start], full=None))
    lacking = {job.name: set(job.lacks) for job in system.jobs}
    assert found.keys() >= set(SAMPLES[start])
    assert {name: each for name, each in found.items() if each.untrue or set(each.failed) != lacking[name]} == {}
