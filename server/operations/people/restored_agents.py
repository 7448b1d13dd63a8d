"""Gives the agents and bots of a restored home the access that they had in the home that it replaces."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from execution.store.access import authority
from execution.store.commands import acts
from execution.store.connection import Connection
from server.configuration.loader import Config
from server.configuration.up_limits import UpLimits, load_limits, save_limits
from server.exits import CommandFailed
from server.operations.access.access import served_decisions


@dataclass(frozen=True, slots=True)
class SignedDecision:
    """A decision with the act that opened it. Its signature is checked whenever a token is issued."""

    decision: authority.StoredDecision
    act: acts.OperatorAct


def decisions_in_use(config: Config, conn: Connection) -> list[SignedDecision]:
    """Return the decisions of the agents of `remit up`, and those of bots and other registered clients."""
    ids = {*served_decisions(config.home).values(), *(each.decision for each in config.settings.client.values())}
    pairs = ((authority.find_decision(conn, each), acts.find(conn, each)) for each in sorted(ids))
    return [SignedDecision(decision, act) for decision, act in pairs if decision and act]


def add_decisions(conn: Connection, decisions: Collection[SignedDecision]) -> None:
    """Store those that were opened after the backup."""
    for each in decisions:
        if acts.find(conn, each.act.act_id) is None:
            acts.record(conn, each.act)
        if authority.find_decision(conn, each.decision.decision_id) is None:
            authority.open_decision(conn, each.decision)


def keep_up_limits(copy: Path, previous: Path, *, is_later: bool) -> None:
    """Copy the limits of `remit up`. Only a later state of the backup can also lift one."""
    with suppress(CommandFailed):  # a damaged file may be the reason for the restore
        own = {} if is_later else load_limits(copy)
        limits = {agent: each.narrowed(own.get(agent, UpLimits())) for agent, each in load_limits(previous).items()}
        if limits:
            save_limits(copy, limits)


def bot_keys(config: Config) -> dict[str, bytes]:
    """Return each bot's public key or, if it has a secret, its ID. One that was removed and added again has another."""
    keys = {}
    for name, client in config.settings.client.items():
        file = config.path(client.public_key_file)
        if client.owner:
            keys[name] = file.read_bytes() if file.is_file() else client.bot_id.encode()
    return keys
