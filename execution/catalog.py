"""Which intents this installation offers and how each becomes a saga.

An `Intent` joins a saga definition with a planner: the pure function that turns a proposal into the frozen parameters
that every forward function reads. A saga that changes gets another version; the one before stays with its intent as
long as commands may be running on it, because a command finishes on the version that it began with.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from execution.core.command import Command, params_of
from execution.core.definition import SagaDefinition, UnsafeDefinition
from execution.core.identity import ARTICLE
from execution.policy.risk import NOTHING, Least
from execution.ports import Ports
from execution.proposal import Proposal


@dataclass(frozen=True, slots=True, kw_only=True)
class Previous:
    """What our own journal knows about the object: the newest version that was published.

    `version` 0 means none; `generation` is the one of that publication. post_id and external_version are of our last
    verified write, url, slug and plan (what was frozen) of the publication; `live` is False after a withdrawal. steps:
    names of those of its steps that succeeded, when they were asked for.
    """

    version: int = 0
    generation: str = ""
    post_id: str | None = None
    external_version: str | None = None
    url: str | None = None
    slug: str | None = None
    live: bool = False
    command_id: str | None = None
    plan: Mapping[str, Any] = field(default_factory=dict)
    steps: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The frozen parameters (JSON values only), and the resources that the saga locks.

    artifacts: bytes that forward functions will read, by reference (`artifact://sha256/<64 hex>`); they are stored
    before the command is acknowledged. notes: what whoever proposes should know of it beforehand, in fixed words.
    """

    params: Mapping[str, Any]
    resources: tuple[str, ...]
    not_before_ms: int | None = None
    base_version: str | None = None
    artifacts: Mapping[str, bytes] = field(default_factory=dict)
    notes: tuple[str, ...] = ()


def _nothing(params: Mapping[str, Any]) -> Least:
    """The decision says it all."""
    return NOTHING


def _indifferent(params: Mapping[str, Any]) -> str:
    """Nothing that is configured concerns it."""
    return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Intent:
    """One intent: its definition in force, and `plan`, which raises `IntakeRefused` for what our database alone can
    tell is wrong. `plan(proposal, content_sha256, previous)` is pure; configuration is bound when the catalog is
    composed. stored: arguments that name stored bytes, which the plan must know something of. policy: the hash of what
    the configuration says about such a plan; where it changes, effects wait for an operator. least: what it asks for
    such a plan, however little was decided. older: definitions that were in force before: what began on one finishes on
    it, and no proposal begins on one."""

    name: str
    operation: str
    system: str
    object_kind: str
    definition: SagaDefinition[Ports]
    plan: Callable[[Proposal, str, Previous], Plan]
    stored: tuple[str, ...] = ()
    policy: Callable[[Mapping[str, Any]], str] = _indifferent
    least: Callable[[Mapping[str, Any]], Least] = _nothing
    older: tuple[SagaDefinition[Ports], ...] = ()


class Catalog:
    """Definitions by (name, version) and intents by name. Raises UnsafeDefinition when two share name and version."""

    def __init__(self, intents: Iterable[Intent]) -> None:
        self.intents = {intent.name: intent for intent in intents}
        every = [made for intent in self.intents.values() for made in (*intent.older, intent.definition)]
        self._definitions = {(definition.name, definition.version): definition for definition in every}
        if len(self._definitions) < len(every):
            raise UnsafeDefinition("a definition that changes needs a version of its own")
        if any(intent.name != intent.definition.intent for intent in self.intents.values()):
            raise UnsafeDefinition("an intent and its definition go by one name")
        if any(intent.definition.takes_down and intent.object_kind != ARTICLE for intent in self.intents.values()):
            raise UnsafeDefinition("what stands there is read off the receipts of articles only: see execution.history")

    @property
    def known(self) -> frozenset[tuple[str, int]]:
        """The definitions that this process can execute."""
        return frozenset(self._definitions)

    def find(self, name: str, version: int) -> SagaDefinition[Ports] | None:
        """The definition, None when this process does not have it."""
        return self._definitions.get((name, version))

    def like(self, name: str, version: int) -> SagaDefinition[Ports] | None:
        """The definition, or else the newest other version of it: enough to say what a command is for, not to go on."""
        others = [known for known in self._definitions.values() if known.name == name]
        return self.find(name, version) or max(others, key=lambda known: known.version, default=None)

    @property
    def systems(self) -> frozenset[str]:
        """The external systems that some definition writes to."""
        definitions = self._definitions.values()
        return frozenset(action.system for definition in definitions for action in definition.actions)

    def policy_hash(self, root: Command) -> str:
        """Of the configuration of this process, as far as it concerns that command."""
        intent = self._intent(root)
        return "" if intent is None else intent.policy(params_of(root.params)["plan"])

    def least(self, root: Command) -> Least:
        """What the configuration of this process asks of that command at least."""
        intent = self._intent(root)
        return NOTHING if intent is None else intent.least(params_of(root.params)["plan"])

    def _intent(self, root: Command) -> Intent | None:
        definition = self.find(root.command_type, root.definition_version)
        return None if definition is None else self.intents.get(definition.intent)

    def definition(self, name: str, version: int) -> SagaDefinition[Ports]:
        """The definition; KeyError when this process does not have it (the command is left to one that does)."""
        return self._definitions[name, version]
