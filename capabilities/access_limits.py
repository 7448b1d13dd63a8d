"""Limits on what an agent may change and until when. They come from a decision, a token request or a person.

Limits only ever narrow. The issuer writes them into a token's authorization details and expiry.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final

from capabilities.details import AuthorizationDetail, Details, GrantAction

ANY_TABLE: Final = "*"
_WRITE: Final = "limit:write:"
_LIMITED: Final = "limit:writes"
_UNTIL: Final = "limit:until:"


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessLimits:
    """None always means no limit.

    writes: what may be changed, as `SYSTEM:TABLE`, or `SYSTEM:*` for a whole system. Empty means read-only.
    until_s: when the access ends, in epoch seconds.
    systems: the only systems that may be read or changed.
    """

    writes: tuple[str, ...] | None = None
    until_s: int | None = None
    systems: tuple[str, ...] | None = None

    def has_ended(self, now_s: int) -> bool:
        """Whether the access is over."""
        return self.until_s is not None and self.until_s <= now_s

    def tables_of(self, system: str) -> tuple[str, ...] | None:
        """Return the system's tables that may be changed: None for anything, and empty for nothing."""
        if self.systems is not None and system not in self.systems:
            return ()
        if self.writes is None or f"{system}:{ANY_TABLE}" in self.writes:
            return None
        return tuple(each.partition(":")[2] for each in self.writes if each.startswith(f"{system}:"))

    def narrowed(self, other: AccessLimits) -> AccessLimits:
        """Return the limits that allow only what both allow."""
        writes = other.writes if self.writes is None else self.writes
        if self.writes is not None and other.writes is not None:
            both = (self.writes, other.writes)
            writes = tuple(sorted(each for each in {*both[0], *both[1]} if all(_covers(one, each) for one in both)))
        ends = [each for each in (self.until_s, other.until_s) if each is not None]
        return AccessLimits(
            writes=writes, until_s=min(ends, default=None), systems=common_names(self.systems, other.systems)
        )

    def narrow_details(self, details: Details) -> Details:
        """Drop the details that allow no change any more, and add the limits to the others."""
        if self == NO_LIMITS:
            return details
        narrowed = (each if each.intent is GrantAction.QUERY else self._narrow_write(each) for each in details)
        return tuple(each for each in narrowed if each is not None)

    def narrow_reads(self, reads: Iterable[str]) -> tuple[str, ...]:
        """Keep the read resources of the allowed systems."""
        systems = self.systems
        return tuple(each for each in reads if systems is None or _system_of(*each.split("/")[:2]) in systems)

    def _narrow_write(self, detail: AuthorizationDetail) -> AuthorizationDetail | None:
        resources, constraints = detail.resources, detail.constraints
        if isinstance(detail.intent, GrantAction):  # each of its places is a system, and has no tables
            resources = tuple(each for each in resources if self.tables_of(_place_of(each)) is None)
        else:
            constraints = replace(constraints, tables=common_names(constraints.tables, self.tables_of(detail.intent)))
        if not resources or constraints.tables == ():
            return None
        constraints = replace(
            constraints,
            effect_not_after_s=self._capped(constraints.effect_not_after_s),
            schedule_not_after_s=self._capped(constraints.schedule_not_after_s),
        )
        return replace(detail, resources=resources, constraints=constraints)

    def _capped(self, time_s: int | None) -> int | None:
        return time_s if time_s is None or self.until_s is None else min(time_s, self.until_s)

    def as_decision_resources(self) -> list[str]:
        """Return `writes` and `until_s` as a decision lists them among its signed resources."""
        listed = [] if self.writes is None else [_LIMITED, *(_WRITE + each for each in self.writes)]
        return listed if self.until_s is None else [*listed, f"{_UNTIL}{self.until_s}"]

    @staticmethod
    def of_decision(resources: list[str]) -> AccessLimits:
        """Return the limits among a decision's resources. Raises ValueError."""
        writes = tuple(each.removeprefix(_WRITE) for each in resources if each.startswith(_WRITE))
        ends = [int(each.removeprefix(_UNTIL)) for each in resources if each.startswith(_UNTIL)]
        return AccessLimits(writes=writes if _LIMITED in resources else None, until_s=min(ends, default=None))

    @staticmethod
    def of_details(details: Details) -> AccessLimits:
        """Return the limit on tables that these details ask for."""
        if all(each.constraints.tables is None for each in details):
            return NO_LIMITS
        writes = {
            f"{_system_of(detail.intent, _place_of(resource))}:{table}"
            for detail in details
            for resource in detail.resources
            for table in detail.constraints.tables or (ANY_TABLE,)
        }
        return AccessLimits(writes=tuple(sorted(writes)))


NO_LIMITS: Final = AccessLimits()


def common_names(one: tuple[str, ...] | None, other: tuple[str, ...] | None) -> tuple[str, ...] | None:
    """Intersect two lists of allowed names, where None allows every name."""
    if one is None or other is None:
        return other if one is None else one
    return tuple(name for name in one if name in other)


def _covers(writes: tuple[str, ...], entry: str) -> bool:
    return entry in writes or f"{entry.partition(':')[0]}:{ANY_TABLE}" in writes


def _place_of(resource: str) -> str:
    return resource.partition("/")[2].partition("/")[0]


def _system_of(intent: str, place: str) -> str:
    return place if intent in tuple(GrantAction) else intent
