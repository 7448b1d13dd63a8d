"""The state of single sign-on, for `remit sso status` and `remit doctor`."""

from dataclasses import dataclass

from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.configuration.sso.memberships import Standing, read_memberships, standing_of
from server.machine import SystemClock
from server.sso.accounts import linked_people
from server.sso.approvers import awaits_confirmation, link_of


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkedPerson:
    """A person with an account at the provider."""

    name: str
    email: str
    standing: Standing
    checked_at: str
    is_renewable: bool
    follows_groups: bool
    awaits_confirmation: bool


def describe_linked_people(config: Config) -> list[LinkedPerson]:
    """Return the linked people, sorted by name. Raises CommandFailed."""
    settings, memberships, people = config.settings, read_memberships(config.home), []
    for name in sorted(linked_people(settings).values()):
        link = link_of(settings, name)
        membership = memberships.get(link.account_id)
        person = LinkedPerson(
            name=name,
            email=membership.email if membership else "",
            standing=standing_of(settings, memberships, name, SystemClock().now_ms()),
            checked_at=format_timestamp(membership.checked_at_ms) if membership else "",
            is_renewable=membership is not None and membership.is_renewable,
            follows_groups=link.follows_groups,
            awaits_confirmation=awaits_confirmation(config, name),
        )
        people.append(person)
    return people
