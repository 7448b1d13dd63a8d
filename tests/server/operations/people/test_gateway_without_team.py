"""A gateway whose remit.toml lacks the team still records whose agent proposes."""

import shutil
from dataclasses import replace

import pytest
import tomlkit

from server.configuration.loader import load_config
from server.jobs.access_watch import record_changes
from tests.server.operations.people.conftest import Team, rename, running_team


@pytest.mark.parametrize(("has_team", "refusal"), [(True, "own_agent"), (False, None)])
async def test_the_journal_decides_whether_a_person_may_approve_her_own_agent(tmp_path, has_team, refusal):
    async with running_team(tmp_path, shared=has_team) as team:
        await record_changes(team.at)
        copy = shutil.copytree(
            team.desk.home, tmp_path / "gateway", ignore=shutil.ignore_patterns("remit.db*", "*.sock")
        )
        settings = tomlkit.parse(team.desk.settings.read_text())
        settings.pop("team", None)
        settings["gateway"].update(team.at.config.settings.gateway.model_dump(include={"issuer", "audience"}))
        settings["operator"] = {"olivia": settings["operator"]["olivia"]}
        settings["database"] = {"url": "postgresql://127.0.0.1:9/unused"}  # it is given the team's open journal
        (copy / "remit.toml").write_text(tomlkit.dumps(settings))
        gateway = Team(team.desk, replace(team.at, config=load_config(copy)))

        status = await (await gateway.agent("scribe")).propose("shop_sql", rename("x"))
        assert status.get("state") == "AWAITING_APPROVAL", status
        assert await team.approve("olivia", status) == refusal
