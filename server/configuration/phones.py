"""Ties the notification list of a phone to its owner, so that its alerts end when she is removed."""

from __future__ import annotations

from pathlib import Path

from server.configuration.loader import ConfigError, load_config
from server.configuration.removed_people import remembered


def phone_list(person: str) -> str:
    """Return the name of the notification list for that person's phone."""
    return f"phone-{person}"


def is_phone_of_removed_person(home: Path, list_name: str) -> bool:
    """Whether the list is the phone of someone who was removed.

    A worker keeps the lists that it started with, and its remit.toml can be older than the removal.
    """
    for person, removed in remembered(home).by_name.items():
        if removed.person_at_ms and phone_list(person) == list_name:
            try:
                settings = load_config(home).settings
            except ConfigError:
                return True
            return person not in settings.operator or list_name not in settings.alerts.notify
    return False
