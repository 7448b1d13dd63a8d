"""Calls that fit different signatures in different releases all still work."""

from dataclasses import replace

import pytest

from execution.admission.intake import Planner
from server import doctor
from server.agent_api.tools import UndoAuthorizer
from server.doctor.intents import matching_profile
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.integration.conftest import world as world
from tests.integration.world import PROPOSER, proposal
from tests.server.wrapping.conftest import desk as desk

FORMS = {
    "0.7.0 by position": ((PROPOSER.tenant,), {}),
    "0.7.0 by name": ((), {"tenant": PROPOSER.tenant}),
    "0.8.0 by position": ((PROPOSER,), {}),
    "0.8.0 by name": ((), {"proposer": PROPOSER, "is_signed": True}),
}


@pytest.mark.parametrize(("positional", "keywords"), FORMS.values(), ids=FORMS)
async def test_identify_finds_an_object_by_its_other_id(world, positional, keywords):
    await world.first.intake.propose(proposal(article="known"), PROPOSER)
    planner = Planner(world.first.store, world.first.worker.env.catalog, world.clock)
    for other_id, expected in (("known", "known"), ("unknown", "new"), ("", "new")):
        given = replace(proposal(article="new"), other_id=other_id)
        intent, identified = await planner.identify(given, *positional, **keywords)
        assert (intent.name, identified.object_id) == ("propose_publish", expected)


async def test_earlier_forms_check_connectors_and_authorize_an_undo(desk, lite):
    lite.sql("CREATE TABLE fee (id integer PRIMARY KEY)")
    assert (await desk.asks("wrap", "shop", "--database", str(lite.path), "--yes")).code == 0
    async with desk.serving() as agent:
        at, ports = agent.installation, agent.ports
        for results in (
            await doctor.check_connectors(at.catalog, ports),
            await doctor.check_connectors(catalog=at.catalog, ports=ports),
            (await doctor.check_connectors(at, ports, ())).checked,
        ):
            assert results[0].symptom.code == "connector_works"

        done = await agent.run("shop_sql", arguments("INSERT INTO fee VALUES (1)"))
        authorizer = UndoAuthorizer(at.tools().gateway, at.store, at.catalog)
        request = replace(proposal(article=done["command_id"]), correlation_id="earlier")
        undo = (await authorizer.authorize(request, at.token_file())).proposal
        assert (undo.arguments["command_id"], undo.correlation_id) == (done["command_id"], "earlier")


def test_a_profile_is_matched_by_the_file_alone():
    assert matching_profile('[systems.notes]\ncommand = ["notes"]\n[tools.save]\ntool = "save"') is None
