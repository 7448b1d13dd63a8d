"""The people whom a process trusts: their keys and limits, and which names stand for the same person."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from capabilities import base64url
from capabilities.keys import OperatorPublicKey, _is_valid_signature
from capabilities.passkeys import PREFIX, Passkey
from execution.core.command import Command, SagaState, parse_params
from execution.core.plans.groups import listed_calls
from execution.core.root_kinds import STEP_RUN, WITHDRAWAL, Kind

_BUILT_IN_INTENTS: Final = {
    "SEO_ARTICLE_PUBLISH": "publish",
    WITHDRAWAL: "publish",
    STEP_RUN: "publish",
    "SERVICE_PROVISION": "provision",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Approver:
    """An operator trusted by workers. `aliases` are their agent names and `may` their permitted verbs.

    `systems`, `intents` and `sites` limit what they can approve. `self_approval` lists the systems on which they can
    approve their own agents' commands. None means no limit. `confirmed_access` has the people and decisions whose
    agents no longer count as this person's, although this person signed their access. With `has_ended`, they may do
    nothing.
    """

    key: OperatorPublicKey | None
    aliases: tuple[str, ...] = ()
    may: frozenset[str] = frozenset()
    passkeys: tuple[Passkey, ...] = ()
    intents: tuple[str, ...] | None = None
    sites: tuple[str, ...] | None = None
    self_approval: tuple[str, ...] | None = None
    use_systems: tuple[str, ...] | None = None
    systems: tuple[str, ...] | None = None
    confirmed_access: frozenset[tuple[str, str]] = frozenset()
    has_ended: bool = False
    has_emergency_access: bool = False

    def has_signed(self, message: bytes, signature: str) -> bool:
        """Whether their key or one of their passkeys signed the message, which includes its domain prefix."""
        if signature.startswith(PREFIX):
            return any(passkey.has_signed(message, signature) for passkey in self.passkeys)
        return self.key is not None and _is_valid_signature(self.key, message, base64url.decode(signature) or b"")

    def public_keys(self) -> set[str]:
        """Return the public keys of all their credentials."""
        return {passkey.public_key for passkey in self.passkeys} | ({self.key.encode()} if self.key else set())

    def covers(self, intent: str, site: str) -> bool:
        """Whether their limits include this intent and site. A wrapped server's name covers all of its tools."""
        named = self.intents is None or intent in self.intents or intent.partition(".")[0] in self.intents
        is_their_system = self.systems is None or _system_of_intent(intent, site) in self.systems
        return named and is_their_system and (self.sites is None or site in self.sites)

    def covers_use(self, intent: str, site: str) -> bool:
        """Whether the limits for their own agents include this intent and site."""
        if self.use_systems is None:
            return self.covers(intent, site)
        return "*" in self.use_systems or _system_of_intent(intent, site) in self.use_systems

    def covers_command(self, root: Command) -> bool:
        """Like `covers`. The plan decides where requests go, so its site counts as well as the row's."""
        if self.intents is None and self.sites is None and self.systems is None:
            return True
        return all(self.covers(intent_of(definition), site) for definition, site in _definitions_and_sites(root))


def _system_of_intent(intent: str, site: str) -> str:
    return site if intent in _BUILT_IN_INTENTS.values() else intent.partition(".")[0]


def intent_of(definition_name: str) -> str:
    """Return the name by which a person's limits know the commands of this definition."""
    return _BUILT_IN_INTENTS.get(definition_name, definition_name.lower())


type Approvers = Mapping[str, Approver]
"""Keyed by `operator:NAME`."""


def systems_of(root: Command) -> set[str]:
    """Return the systems that a command or plan changes. Each WordPress site and each service is one."""
    return {system_of(definition, site) for definition, site in _definitions_and_sites(root)}


def is_built_in(definition_name: str) -> bool:
    """Whether it publishes or provisions, as opposed to calling a tool or a custom intent."""
    return definition_name in _BUILT_IN_INTENTS


def system_of(definition_name: str, site: str) -> str:
    """Return the system that a command of this definition changes."""
    return site if is_built_in(definition_name) else intent_of(definition_name).partition(".")[0]


def _definitions_and_sites(root: Command) -> set[tuple[str, str]]:
    if root.saga_kind is Kind.PLAN:
        return {(call["definition"], call["site"]) for call in listed_calls(root)}
    plan = parse_params(root.params)["plan"]
    sites = {root.site, *(plan[name] for name in ("site", "service", "place") if name in plan)}
    return {(root.command_type, site) for site in sites}


def distinct_approvers(names: Iterable[str], approvers: Approvers) -> tuple[str, ...]:
    """Return the distinct approvers. Operators who share a key, passkey, name or alias count as one person."""
    found: dict[str, tuple[set[str], set[str]]] = {}
    for name in names:
        known = approvers.get(name)
        if known is None:
            continue
        goes_by, keys = {_normalize_principal(each) for each in (name, *known.aliases)}, known.public_keys()
        if not any(goes_by & others or keys & theirs for others, theirs in found.values()):
            found[name] = goes_by, keys
    return tuple(found)


def is_same_person(name: str, other: str, people: Approvers) -> bool:
    """Whether the names are one person's. `other` need not be among `people`."""
    if other in people:
        return len(distinct_approvers((name, other), people)) == 1
    return is_in_chain(names_and_aliases(name, people), (other,))


def is_proposer(saga: SagaState, names: Iterable[str]) -> bool:
    """Whether one of the names is the proposer, acted for the proposer, or was acted for.

    Always False if nobody else could approve (`four_eyes`).
    """
    return is_in_chain(names, proposers(saga))


def proposers(saga: SagaState) -> tuple[str, ...]:
    """Return the principals barred from approving the command."""
    return barred_chain(saga.root)


def barred_chain(root: Command) -> tuple[str, ...]:
    """Return the delegation chain, unless nobody outside it could approve."""
    return delegation_chain(root) if parse_params(root.params)["four_eyes"] else ()


def delegation_chain(root: Command) -> tuple[str, ...]:
    """Return the proposer and the identities that it acted for."""
    return root.principal, *parse_params(root.params)["chain"]


def eligible_approvers(chain: Collection[str], approvers: Approvers) -> tuple[str, ...]:
    """Return the distinct people who may approve proposals from this delegation chain."""
    free = (name for name in approvers if not is_in_chain(names_and_aliases(name, approvers), chain))
    return distinct_approvers(free, approvers)


def names_and_aliases(name: str, approvers: Approvers) -> tuple[str, ...]:
    """Return all names and aliases of the person with this name."""
    known = approvers.get(name)
    return (name, *(known.aliases if known is not None else ()))


def is_in_chain(names: Iterable[str], chain: Iterable[str]) -> bool:
    """Whether one of the names is in the chain, whatever its prefix and case."""
    return not {_normalize_principal(name) for name in names}.isdisjoint(map(_normalize_principal, chain))


def _normalize_principal(name: str) -> str:
    """Normalize a principal, so that agent:anna, operator:Anna and anna are the same person."""
    return name.rpartition(":")[2].casefold()
