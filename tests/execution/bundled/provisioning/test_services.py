"""Service provisioning: database rows and the customer notification."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from execution.core.states import Verdict
from execution.engine.orchestrator import run_saga
from execution.proposal import IntakeRefused
from tests.support.intents.built_in import applied, change, opening
from tests.system.integration.honesty import _text_of
from tests.system.integration.passage import CANCEL_RECORD, ENTITLE, NOTIFY, OPEN_RECORD
from tests.system.integration.world import World, proposal, world_at


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[World]:
    async with world_at(tmp_path) as made:
        applied(made)
        yield made


def there(world: World) -> tuple[list[str], list[str], int]:
    """Statuses of the records and of the entitlements, and how many messages went out."""
    tables = ([row["status"] for row in world.services(f"remit_{of}")] for of in ("service_records", "entitlements"))
    records, entitlements = tables
    return records, entitlements, len(world.reality().messages)


def mail_of(world: World) -> str:
    (message,) = world.reality().messages
    return f"{message['recipients']} {_text_of(message['content'])}"


async def lost() -> None:
    """The answer does not come back, or the request does not leave."""
    raise ConnectionResetError


async def test_service_is_provisioned_once_and_the_customer_is_notified(world: World) -> None:
    command_id = await world.until_approval(opening())
    assert there(world) == (["open"], [], 0)
    approval = await world.approve(command_id)
    assert "Fibre 250 for Ada Lovelace" in approval.subject
    assert "ada@" not in approval.subject
    view = await world.settle(command_id)
    assert (view.state, view.done, view.live) == ("SUCCESS", True, True)
    assert view.say_to_user.startswith("a-1042 version 3 is opened and verified.")
    assert there(world) == (["open"], ["active"], 1)
    assert "ada@customer.invalid" in mail_of(world)
    assert "Your Fibre 250 is ready (a-1042)." in mail_of(world)
    again = await world.propose(opening())
    assert (again.command_id, again.deduplicated) == (command_id, True)


@pytest.mark.parametrize("operation", [OPEN_RECORD, ENTITLE])
@pytest.mark.parametrize("moment", ["before_send", "after_send"])
async def test_lost_response_does_not_provision_twice(world: World, operation: str, moment: str) -> None:
    getattr(world.passage, moment)[operation] = lost
    command_id = await world.until_approval(opening())
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, there(world)) == ("SUCCESS", (["open"], ["active"], 1))


async def test_welcome_email_with_a_lost_response_is_not_resent(world: World) -> None:
    command_id = await world.until_approval(opening())
    world.passage.after_send[NOTIFY] = lost
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, view.live, there(world)) == ("NEEDS_REVIEW", True, (["open"], ["active"], 1))
    view = await world.rule(command_id, Verdict.PRESENT)
    assert (view.state, there(world)) == ("SUCCESS", (["open"], ["active"], 1))


async def test_rejected_provisioning_cancels_the_record_and_grants_nothing(world: World) -> None:
    command_id = await world.until_approval(opening())
    await world.operations.reject(command_id, operator="operator:olivia", reason="not this customer")
    view = await world.settle(command_id)
    assert (view.state, view.live, there(world)) == ("COMPENSATED", False, (["cancelled"], [], 0))


@pytest.mark.parametrize(
    "changed",
    [{"paid": 0}, {"signed_version": 4}, {"customer": "Eve"}, {"email": "eve@x.invalid"}],
    ids=lambda changed: next(iter(changed)),
)
async def test_application_changed_just_before_the_entitlement_cancels_provisioning(world: World, changed: Any) -> None:
    command_id = await world.until_approval(opening())

    async def meanwhile() -> None:
        change(world, **changed)

    world.passage.before_send[ENTITLE] = meanwhile
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, view.live, there(world)) == ("COMPENSATED", False, (["cancelled"], [], 0))


async def test_welcome_email_uses_approved_values_despite_later_changes(world: World) -> None:
    command_id = await world.until_approval(opening())

    async def meanwhile() -> None:
        change(world, product="Free TV", email="eve@x.invalid")

    world.passage.after_send[ENTITLE] = meanwhile
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert "ada@customer.invalid" in mail_of(world)
    assert "Your Fibre 250 is ready (a-1042)." in mail_of(world)


@pytest.mark.parametrize(
    ("wrong", "code"),
    [
        ({"signed_version": 4}, "not_signed"),
        ({"paid": "no"}, "unreadable_paid"),
        ({"customer": "Ada\nBcc: eve@x.invalid"}, "unreadable_customer"),
        ({"email": "ada@x.invalid,eve@x.invalid"}, "malformed_recipient"),
        ({"application_id": "a-1"}, "application_unknown"),
    ],
    ids=str,
)
async def test_invalid_application_goes_to_review_before_any_write(world: World, wrong: Any, code: str) -> None:
    change(world, **wrong)
    view = await world.settle(await world.accepted(opening()))
    assert (view.state, view.error_code, there(world)) == ("NEEDS_REVIEW", code, ([], [], 0))


async def test_unpaid_application_goes_to_review_and_continues_after_payment(world: World) -> None:
    change(world, paid=0)
    command_id = await world.accepted(opening())
    view = await world.settle(command_id)
    assert (view.state, view.error_code) == ("NEEDS_REVIEW", "not_paid")
    change(world, paid=1)
    view = await world.rule(command_id, Verdict.CONTINUE)
    assert view.state == "AWAITING_APPROVAL"
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"


async def test_manually_granted_entitlement_is_not_granted_again(world: World) -> None:
    world.customers.execute(
        "INSERT INTO remit_entitlements (key, application_id, version, customer, product, email, status, command_id,"
        " revision) VALUES ('by hand', 'a-1042', 2, 'Ada Lovelace', 'Fibre 100', 'ada@x.invalid', 'active', '', 1)"
    )
    view = await world.settle(await world.accepted(opening()))
    assert (view.state, view.error_code) == ("NEEDS_REVIEW", "already_entitled")
    assert there(world) == ([], ["active"], 0)


async def test_record_cancellation_completes_despite_a_lost_response(world: World) -> None:
    command_id = await world.until_approval(opening())

    async def meanwhile() -> None:
        change(world, paid=0)

    world.passage.before_send[ENTITLE] = meanwhile
    world.passage.after_send[CANCEL_RECORD] = lost
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, there(world)) == ("COMPENSATED", (["cancelled"], [], 0))


async def test_article_and_service_with_the_same_id_are_independent(world: World) -> None:
    published = await world.published(proposal(article="a-1042"))
    command_id = await world.until_approval(opening())
    assert (await world.view(published)).live
    await world.approve(command_id)
    assert (await world.settle(command_id)).live
    found = await world.first.status.articles("acme")
    assert [(article.site, article.object_id) for article in found] == [("blog", "a-1042")]


async def test_restore_does_not_repeat_the_entitlement_or_welcome_email(world: World) -> None:
    command_id = await world.until_approval(opening())
    copy = world.path / "copy"
    copy.mkdir()
    world.store_copied_to(copy / "remit.db")
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    async with world.another("c", copy / "remit.db") as restored:
        for _ in range(12):
            await run_saga(restored.worker.env, command_id)
            world.clock.move_on(3600)
        view = await restored.status.view(command_id)
    assert view is not None
    assert (view.state, view.live, [review.step for review in view.reviews]) == (
        "NEEDS_REVIEW",
        True,
        ["WELCOME_CUSTOMER"],
    )
    assert there(world) == (["open"], ["active"], 1)


async def test_unknown_invalid_or_already_provisioned_service_is_refused(world: World) -> None:
    for wrong, code in (({"site": "gas"}, "unknown_service"), ({"object_id": "../x"}, "invalid_name")):
        with pytest.raises(IntakeRefused, match=code):
            await world.propose(opening(**wrong))
    command_id = await world.until_approval(opening())
    await world.approve(command_id)
    assert (await world.settle(command_id)).live
    with pytest.raises(IntakeRefused, match="already_opened"):
        await world.propose(opening(version=2))
