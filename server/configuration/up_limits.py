"""Stores the limits that `remit up` puts on each agent's tokens, so that a later start needs no options."""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from pydantic import BaseModel, PositiveInt, TypeAdapter, ValidationError

from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.exits import CommandFailed

FILE_NAME: Final = "up.limits.json"
OPTIONS_NAME: Final = "up.options"


class ChosenScope(BaseModel, frozen=True, from_attributes=True):
    """The scope of the access that was chosen with `remit up --access`, as its decision stores it."""

    intents: str
    resources: str
    evidence: str
    risk_class: str
    uses_max: int


class UpLimits(BaseModel, frozen=True):
    """What --no-rules, --no-reads, --ttl, --access and `remit access exclude` have set for one agent.

    `chosen` outlasts its decision, which a restore can lose and the removal of an operator can invalidate.
    """

    no_rules: bool = False
    no_reads: bool = False
    ttl_s: PositiveInt | None = None
    excluded: frozenset[str] = frozenset()
    chosen: ChosenScope | None = None

    @staticmethod
    def of_options(options: Sequence[str]) -> UpLimits:
        """Return the limits among the options of `remit up`."""
        ttl = re.search(r"--ttl ([1-9][0-9]*)s", " ".join(options))
        return UpLimits(
            no_rules="--no-rules" in options, no_reads="--no-reads" in options, ttl_s=int(ttl[1]) if ttl else None
        )

    def narrowed(self, other: UpLimits) -> UpLimits:
        """Return the limits that allow only what both allow."""
        return UpLimits(
            no_rules=self.no_rules or other.no_rules,
            no_reads=self.no_reads or other.no_reads,
            ttl_s=min(filter(None, (self.ttl_s, other.ttl_s)), default=None),
            excluded=self.excluded | other.excluded,
            chosen=self.chosen or other.chosen,
        )


_BY_AGENT: Final = TypeAdapter(dict[str, UpLimits])


def load_limits(home: Path) -> dict[str, UpLimits]:
    """Return the limits by agent. Raises CommandFailed, because ignoring a damaged file would lift them."""
    file = home / FILE_NAME
    try:
        return _BY_AGENT.validate_json(file.read_bytes())
    except FileNotFoundError:
        return _limits_of_last_start(home)
    except ValidationError:
        fix = "Delete it, and repeat any --no-rules, --no-reads, --ttl and `remit access exclude` that should apply."
        raise CommandFailed("config_invalid", f"{file} is damaged.", fix) from None


def save_limits(home: Path, changed: Mapping[str, UpLimits]) -> None:
    """Replace the limits of these agents. Raises CommandFailed."""
    replace_file(home / FILE_NAME, _BY_AGENT.dump_json({**load_limits(home), **changed}), mode=PRIVATE_MODE)


def agent_limits(home: Path, agent: str) -> UpLimits:
    """Return the limits of one agent. Raises CommandFailed."""
    return load_limits(home).get(agent, UpLimits())


def update_limits(home: Path, agent: str, **changed: object) -> None:
    """Replace some of an agent's limits. Raises CommandFailed."""
    earlier = agent_limits(home, agent)
    limits = earlier.model_copy(update=changed)
    if limits != earlier:
        save_limits(home, {agent: limits})


def last_start_options(home: Path) -> list[str]:
    """Return the options that shaped the tokens of the latest `remit up`."""
    return _read_if_present(home / OPTIONS_NAME).splitlines()


def last_start_agent(home: Path) -> str:
    """Return the agent of the latest `remit up`, or an empty string."""
    return _read_if_present(home / "up.lock")


def _limits_of_last_start(home: Path) -> dict[str, UpLimits]:
    """Releases up to 0.6.0 recorded only the latest start, with its agent in the lock file."""
    agent = last_start_agent(home)
    return {agent: UpLimits.of_options(last_start_options(home))} if agent else {}


def _read_if_present(file: Path) -> str:
    return file.read_text("ascii", "replace") if file.exists() else ""
