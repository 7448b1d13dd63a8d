"""A gateway whose remit.toml lacks the team still records whose agent proposes, and such a worker ends no team."""

import shutil
from dataclasses import replace

import pytest
import tomlkit

from server.configuration.loader import load_config
from server.jobs.access_watch import record_changes
from server.operations.people.operator_config import edit_config
from tests.server.operations.people.conftest import Team, rename, running_team


def other_host(team, folder, section=None):
    """Return a host of the same journal whose file has only the administrator, and this [team] section."""
    copy = shutil.copytree(team.desk.home, folder, ignore=shutil.ignore_patterns("remit.db*", "*.sock"))
    settings = tomlkit.parse(team.desk.settings.read_text())
    settings.pop("team", None)
    if section is not None:
        settings["team"] = section
    settings["gateway"].update(team.at.config.settings.gateway.model_dump(include={"issuer", "audience"}))
    settings["operator"] = {"olivia": settings["operator"]["olivia"]}
    settings["database"] = {"url": "postgresql://127.0.0.1:9/unused"}  # it is given the team's open journal
    (copy / "remit.toml").write_text(tomlkit.dumps(settings))
    return Team(team.desk, replace(team.at, config=load_config(copy)))


@pytest.mark.parametrize(
    ("has_team", "workers_section", "refusal"),
    [
        (True, None, "own_agent"),
        (True, {"rules": "none"}, "own_agent"),
        (True, {"stopped": True}, None),
        (False, None, None),
    ],
)
async def test_the_journal_decides_whether_a_person_may_approve_her_own_agent(
    tmp_path, has_team, workers_section, refusal
):
    async with running_team(tmp_path, shared=has_team) as team:
        await record_changes(team.at)
        worker = other_host(team, tmp_path / "worker", workers_section)
        if workers_section:
            edit_config(worker.at.config.home, lambda document, _: document["team"].update(rules="all"), by="test")
        await record_changes(worker.at)
        gateway = other_host(team, tmp_path / "gateway")

        status = await (await gateway.agent("scribe")).propose("shop_sql", rename("x"))
        assert status.get("state") == "AWAITING_APPROVAL", status
        assert await team.approve("olivia", status) == refusal
