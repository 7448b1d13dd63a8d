"""Compares two states of someone's access, and names what the later one allows in addition. No I/O."""

import json
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from capabilities.access_limits import AccessLimits
from capabilities.details import grant_action_named
from execution.store.access.authority import StoredDecision
from execution.text.phrases import phrase, timestamp
from server.configuration.limit_keys import limits_in
from server.configuration.sso_sections import GroupSection, SsoSection
from server.operations.access import tokens
from server.operations.access.read_grants import describe_reads, listed_reads

_RULES_STRICTEST_FIRST: Final = ("none", "short", "all")
_RISKS_STRICTEST_FIRST: Final = ("high", "medium", "low")
_OTHER_RESOURCES: Final = {tokens.UNPUBLISH: "taking posts down", "command/any": "the status of all agents' commands"}


def limit_gains(before: AccessLimits, after: AccessLimits) -> list[str]:
    """Compare what may be changed, and until when."""
    gains = []
    if after.writes is None and before.writes is not None:
        gains.append("changes to anything in its systems")
    elif added := set(after.writes or ()) - set(after.narrowed(before).writes or ()):
        gains.append(f"changes to {', '.join(sorted(added))}")
    if before.until_s is not None:
        if after.until_s is None:
            gains.append(phrase("the end at {end} is lifted", end=timestamp(before.until_s * 1000)))
        elif after.until_s > before.until_s:
            gains.append(phrase("it now lasts until {end}", end=timestamp(after.until_s * 1000)))
    return gains


def decision_gains(before: StoredDecision, after: StoredDecision) -> list[str]:
    """Compare the scope of two decisions. A fresh budget is not a gain."""
    old = json.loads(before.resources)
    new = json.loads(after.resources)
    added = [each for each in new if each not in old and f"{each.rpartition('/')[0]}/*" not in old]
    gains = []
    for intent in json.loads(after.intents):
        if intent not in json.loads(before.intents):
            gains.append(f"the system {intent}")
        elif resources := tokens.permission_of(grant_action_named(intent), added).resources:
            gains.append(f"changes to {', '.join(resources)}")
    if reads := listed_reads(added):
        gains.append(f"reads of {describe_reads(reads)}")
    gains += [text for resource, text in _OTHER_RESOURCES.items() if resource in added]
    if _RISKS_STRICTEST_FIRST.index(after.risk_class) > _RISKS_STRICTEST_FIRST.index(before.risk_class):
        gains.append(f"{after.risk_class} risk instead of {before.risk_class}")
    return gains + limit_gains(AccessLimits.of_decision(old), AccessLimits.of_decision(new))


def person_gains(
    before: Mapping[str, Any], after: Mapping[str, Any], describe_role: Callable[[str], str] = "the {} role".format
) -> list[str]:
    """Compare two versions of a person's section, or of their invitation."""
    gains = [describe_role(role) for role in after["roles"] if role not in before["roles"]]
    gains += _added_names("systems", _systems(before), _systems(after))
    if before.get("use_systems"):
        gains += _added_names("systems", before["use_systems"], after.get("use_systems") or _systems(after))
    if not before.get("systems"):  # otherwise the sites only follow from the systems
        gains += _added_names("sites", before.get("sites"), after.get("sites"))
    return [*dict.fromkeys(gains), *limit_gains(limits_in(before), limits_in(after))]


def group_gains(before: GroupSection, after: GroupSection) -> list[str]:
    """Compare two versions of a sign-on group."""
    gains = [f"agents on {added}" for added in _added_names("systems", before.use, after.use)]
    gains += [f"approvals on {added}" for added in _added_names("systems", before.approve, after.approve)]
    return gains + limit_gains(before.limits, after.limits)


def sign_on_gains(before: SsoSection, after: SsoSection) -> list[str]:
    """Compare the settings of single sign-on that apply to all groups."""
    changes = {
        "the provider alone can create approvers": after.trust_approvers and not before.trust_approvers,
        "they can join without an invitation": before.invited_only and not after.invited_only,
        "they are checked less often": after.check_every_s > before.check_every_s,
        "access outlasts a check for longer": after.lapse_after_s > before.lapse_after_s,
        "they sign in less often": 0 < (before.sign_in_every_s or 0) < (after.sign_in_every_s or 0),
    }
    return [text for text, applies in changes.items() if applies]


def rule_gains(before: str, after: str) -> list[str]:
    """Compare two values of `[team] rules`."""
    is_wider = _RULES_STRICTEST_FIRST.index(after) > _RULES_STRICTEST_FIRST.index(before)
    return [f"approval by {after} rules"] if is_wider else []


def _systems(section: Mapping[str, Any]) -> Collection[str] | None:
    return section.get("systems") or section.get("intents")


def _added_names(kind: str, before: Collection[str] | None, after: Collection[str] | None) -> list[str]:
    """None and `*` stand for all names."""
    if before is None or "*" in before:
        return []
    if after is None or "*" in after:
        return [f"all {kind}"]
    return [name for name in after if name not in before]
