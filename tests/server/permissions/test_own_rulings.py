"""On a shared server, a ruling that lets a person's own change be sent needs a colleague."""

from dataclasses import replace

from execution.core.states import Verdict
from server.configuration.loader import load_config
from server.permissions.operators import known_operators
from server.simulation.sandbox.faults import FaultKind
from tests.support.administration import configure
from tests.system.integration.world import PROPOSER, proposal


async def test_a_person_can_abandon_their_own_step_but_not_have_it_sent_again(world, office):
    command_id = await world.until_approval(proposal(notify=["team"]), replace(PROPOSER, person="olivia"))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    configure(office, '[team]\nurl = "https://remit.example.org"')
    ruling = ("review", "rule", (await world.review(command_id)).review_id)
    refused = await office.asks(*ruling, "absent", "--reason", "not there")
    assert (refused.error, refused.code) == ("own_agent", 4)
    assert (await world.review(command_id)).verdict is None

    worker = world.first.worker
    worker.env = replace(worker.env, operators=known_operators(load_config(office.home).settings))
    assert (await world.rule(command_id, Verdict.ABSENT)).state == "NEEDS_REVIEW"
    assert (await world.review(command_id)).reason == "refused: own_agent"
    assert (await office.asks(*ruling, "abandon", "--reason", "leave it")).code == 0
