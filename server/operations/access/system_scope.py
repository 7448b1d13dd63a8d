"""Adds systems to the scope of a decision, and removes them from it. No I/O.

A system's name is that of an intent, or of one WordPress site or service.
"""

import json
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from capabilities.details import GrantAction, grant_action_named
from capabilities.issuer import Permission
from execution.core.events import canonical
from execution.store.access.authority import StoredDecision
from server.configuration.settings import Settings
from server.operations.access import tokens
from server.operations.access.read_grants import as_decision_resources, listed_reads, reads_within


def permissions_of(decision: StoredDecision) -> list[Permission]:
    """Return one permission for each of the decision's intents."""
    resources = json.loads(decision.resources)
    return [tokens.permission_of(grant_action_named(name), resources) for name in json.loads(decision.intents)]


def permissions_without(
    settings: Settings, permissions: Iterable[Permission], systems: Collection[str]
) -> tuple[Permission, ...]:
    """Remove the systems. A site or a system takes with it the other intents that write to it."""
    systems = set(systems).union(*map(settings.companions, systems))
    site_intents = settings.site_intents()
    kept = []
    for permission in permissions:
        intent = str(permission.intent)
        if intent in systems or (intent in site_intents and GrantAction.PUBLISH.value in systems):
            continue
        resources = permission.resources
        if intent in site_intents or isinstance(permission.intent, GrantAction):
            resources = tuple(each for each in resources if _place_of(each) not in systems)
        if resources or not permission.resources:
            kept.append(replace(permission, resources=resources))
    return tuple(kept)


def without_systems(settings: Settings, decision: StoredDecision, systems: Collection[str]) -> StoredDecision:
    """Return the decision without any right to read or change the systems."""
    before = permissions_of(decision)
    after = permissions_without(settings, before, systems)
    resources = json.loads(decision.resources)
    removed = set(_granted_resources(before, resources)) - set(_granted_resources(after, resources))
    return replace(
        decision,
        intents=canonical([str(each.intent) for each in after]),
        resources=canonical([each for each in resources if each not in removed]),
    )


def with_systems(decision: StoredDecision, offer: StoredDecision, systems: Collection[str]) -> StoredDecision:
    """Return the decision with the rights that `offer` has on the systems."""
    added = []
    for permission in permissions_of(offer):
        if str(permission.intent) in systems:
            added.append(permission)
        elif isinstance(permission.intent, GrantAction):
            resources = tuple(each for each in permission.resources if _place_of(each) in systems)
            if resources:
                added.append(replace(permission, resources=resources))
    intents = [*json.loads(decision.intents), *(str(each.intent) for each in added)]
    granted = [*json.loads(decision.resources), *_granted_resources(added, json.loads(offer.resources))]
    return replace(
        decision, intents=canonical(list(dict.fromkeys(intents))), resources=canonical(list(dict.fromkeys(granted)))
    )


def missing_systems(settings: Settings, permissions: Iterable[Permission]) -> list[str]:
    """Return the configured systems of which these permissions lack all, or one place."""
    granted = {(str(each.intent), _place_of(name)) for each in permissions for name in each.resources}
    missing = []
    for intent, places in settings.grants().items():
        for place in places:
            if (intent, place) not in granted:
                missing.append(intent if intent in settings.intent else place)
    return list(dict.fromkeys(missing))


def _granted_resources(permissions: Sequence[Permission], resources: Sequence[str]) -> list[str]:
    """Return those of a decision's resources that belong to these permissions."""
    granted = [name for each in permissions for name in each.resources]
    granted += as_decision_resources(reads_within(listed_reads(resources), permissions))
    if tokens.UNPUBLISH in resources and any(each.intent is GrantAction.PUBLISH for each in permissions):
        granted.append(tokens.UNPUBLISH)
    return granted


def _place_of(resource: str) -> str:
    return resource.split("/")[1]
