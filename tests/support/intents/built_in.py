"""Sample orders, service applications and notifications for the built-in sagas and their ports."""

from typing import Any

from execution.core.outcomes import FailureClass, Refused
from execution.ports import MailMessage, Service
from execution.proposal import Proposal
from tests.system.integration.world import World

MUGS = {"sku": "mug", "quantity": 2}
ORDER = {
    "order_id": "o-1",
    "customer": "ann",
    "items": [MUGS],
    "total_cents": 900,
    "currency": "EUR",
    "ship_to": "Rome",
}
APPLICATION = {
    "application_id": "a-1042",
    "customer": "Ada Lovelace",
    "product": "Fibre 250",
    "email": "ada@customer.invalid",
    "approved_version": 3,
    "signed_version": 3,
    "material_version": 3,
    "paid": 1,
}
SERVICE = Service(
    key="k1",
    application_id="a-1",
    version=2,
    customer="Ada",
    product="Fibre",
    email="ada@x.test",
    command_id="cmd_1",
)
CHANGED = Refused(failure=FailureClass.BUSINESS, code="application_changed")
SENDER = "remit@example.test"


def applied(world: World) -> None:
    """A customer has applied for a service, and all of it is in order."""
    places = ", ".join(f":{name}" for name in APPLICATION)
    world.customers.execute(f"INSERT INTO remit_applications ({', '.join(APPLICATION)}) VALUES ({places})", APPLICATION)


def opening(**changed: Any) -> Proposal:
    given = {"intent": "propose_provisioning", "site": "broadband", "object_id": "a-1042", "version": 3}
    return Proposal(**{**given, "arguments": {"content_sha256": "x"}, "content": b"{}", **changed})


def change(world: World, **fields: Any) -> None:
    """The company changes the application."""
    for name, value in fields.items():
        world.customers.execute(f"UPDATE remit_applications SET {name} = ?", (value,))


def message(**fields: Any) -> MailMessage:
    known = {
        "message_id": "<n1@remit.test>",
        "recipients": ("a@example.test",),
        "subject": "Published",
        "text": "Hello\n",
    }
    return MailMessage(**{**known, **fields})
