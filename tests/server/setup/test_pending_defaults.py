"""A home is told the step for each safer default that it cannot get by itself."""

import pytest

from server.runtime.conditions.pending_default import PendingDefault
from tests.support.console.busy_home import LIMITED_APPROVER, busy_home
from tests.support.desk import Desk

EXPOSED = PendingDefault(headline="The shop's keys are readable.", step="Run `remit wrap shop`.")


@pytest.fixture
def pending(monkeypatch):
    found = [EXPOSED]
    monkeypatch.setattr("server.setup.pending_defaults.FINDERS", [lambda _: found])
    return found


@pytest.mark.slow
async def test_the_inbox_shows_the_step_to_those_who_see_everything_until_it_is_taken(tmp_path, pending):
    async with busy_home(tmp_path) as home:
        with home.shared():
            async with home.console(LIMITED_APPROVER) as limited:
                page = await limited.get("/")
        assert page.status_code == 200
        assert "keys are readable" not in page.text
        async with home.console() as operator:
            assert "keys are readable" in (await operator.get("/")).text
            pending.clear()
            assert "keys are readable" not in (await operator.get("/")).text


def test_the_doctor_notes_the_step(tmp_path, pending):
    desk = Desk(tmp_path / "home")
    desk.remit("init")
    symptoms = desk.remit("doctor", "--offline").document["symptoms"]
    (noted,) = (each for each in symptoms if each["code"] == "safer_default_available")
    assert (noted["severity"], noted["fix"]) == ("note", EXPOSED.step)
