"""Ties the notification list of a phone to its owner, so that it gets only what she may see."""

import re
from typing import Final

from server.configuration.loader import Config, ConfigError
from server.configuration.removed_people import remembered

TOPIC_PREFIX: Final = "remit-"
_LIST_PREFIX: Final = "phone-"
_CHOSEN_TOPIC: Final = re.compile(rf"/{TOPIC_PREFIX}[\w-]{{32}}(\?|$)")
"""The end of a URL whose topic `remit people add-phone` has chosen."""


def phone_list(person: str) -> str:
    """Return the name of the notification list for that person's phone."""
    return _LIST_PREFIX + person


def may_be_phone(list_name: str) -> bool:
    """Whether the list is named like a phone's."""
    return list_name.startswith(_LIST_PREFIX)


def phone_owner(config: Config, list_name: str) -> str | None:
    """Return whose phone the list is, or None for a list that was set up for everyone.

    The owner may have been removed, or may never have been confirmed. Only the topic then shows that it is a phone.
    """
    if not may_be_phone(list_name):
        return None
    person = list_name.removeprefix(_LIST_PREFIX)
    if person in config.settings.operator or person in remembered(config.home).by_name:
        return person
    section = config.settings.notify.get(list_name)
    if section is None:
        return person
    if section.format != "ntfy":
        return None
    try:
        return person if _CHOSEN_TOPIC.search(config.webhook_url(list_name).value.strip()) else None
    except ConfigError:
        return person
