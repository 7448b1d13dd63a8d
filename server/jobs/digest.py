"""People are told that they are needed: one message about all that is new, and the next only after a while.

Whoever gets a message for each question stops reading them, and an agent that floods would make the messages its own.
The first question after a quiet time is told at once; what comes within `[alerts] every_min` of it waits for the next
message. A token that comes back after it was spent or revoked has messages of its own, for somebody else may hold it.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable, Iterator
from typing import Final, TypeAlias

from capabilities.issuer import RiskClass
from execution.core.events import canonical
from execution.ports.alerts import Alert, Notifier
from execution.store import pending, periodic_jobs, token_replays
from execution.store.connection import Connection
from execution.store.diagnostics import WAL_BYTES_MAX, held_back_bytes
from execution.store.errors import StoreError
from execution.store.pending import APPROVAL, Alike
from execution.store.token_replays import Returned
from execution.text.timestamps import spelt
from server.configuration.policy import least_within
from server.configuration.settings import Settings
from server.installation import Installation
from server.jobs import schedule

TURN_S: Final = 10.0
"""How often a worker looks whether there is something to tell."""
WRITTEN_WITHIN_MS: Final = 10_000
"""What is that young is told the next time: a question is on disk a little later than it says."""
TOKENS_MAX: Final = 50
ALIKE_SHOWN: Final = 3
"""Of commands that wait alike so many are listed one by one, so that a flood hides nothing else."""

log = logging.getLogger("remit.attention")

Topic: TypeAlias = Callable[[Connection, Settings, int, int], tuple[Alert, int] | None]
"""What people are to be told of what came after the one time and until the other, and until when that tells
everything: the next message goes on there. None: nothing."""


async def tell_from_time_to_time(at: Installation, notifier: Notifier) -> None:
    """Until it is cancelled. Of several workers one tells it."""
    while True:
        try:
            for alert in await due(at, at.clock.now_ms()):
                await notifier.alert(alert)
        except StoreError as error:
            log.warning("nobody could be told what is new: %s", error.code)
        await asyncio.sleep(TURN_S)


async def due(at: Installation, now_ms: int) -> tuple[Alert, ...]:
    """What this worker is to tell now; it counts as told."""
    found = [await _due(at, name, topic, now_ms) for name, topic in _TOPICS.items()]
    return tuple(alert for alert in found if alert is not None)


async def _due(at: Installation, name: str, topic: Topic, now_ms: int) -> Alert | None:
    every_ms = int(at.config.settings.alerts.every_min * 60_000)

    def look(conn: Connection) -> tuple[Alert, int] | None:
        began_ms = schedule.began_ms(conn, name, now_ms)
        if began_ms > now_ms - every_ms:
            return None
        return topic(
            conn, at.config.settings, _told_until_ms(conn, name) if began_ms else 0, now_ms - WRITTEN_WITHIN_MS
        )

    found = await at.store.read(look)
    if found is None:
        return None
    alert, until_ms = found

    def take(conn: Connection) -> bool:
        ours = schedule.take(conn, name, now_ms=now_ms, every_ms=every_ms)
        if ours:
            periodic_jobs.finish(conn, name, now_ms=now_ms, result=canonical({"until_ms": until_ms}))
        return ours

    return alert if await at.store.transact(take) else None


def _told_until_ms(conn: Connection, name: str) -> int:
    last = periodic_jobs.last(conn, name)
    until_ms: int = 0 if last is None else json.loads(last.result).get("until_ms", last.began_ms - WRITTEN_WITHIN_MS)
    return until_ms


def _questions(conn: Connection, settings: Settings, after_ms: int, until_ms: int) -> tuple[Alert, int] | None:
    groups = pending.alike(conn, settings.gateway.tenant, after_ms=after_ms, until_ms=until_ms)
    fresh, every = sum(group.fresh for group in groups), sum(group.count for group in groups)
    if not fresh:
        return None
    summary = f"{every} question{'s' * (every != 1)} for people, {fresh} new"
    return Alert(
        kind="questions.open", summary=summary, lines=tuple(_line(group, settings) for group in groups)
    ), until_ms


def _line(group: Alike, settings: Settings) -> str:
    proposed = f"{group.intent} on {group.site} by {group.principal} under {group.decision_id}"
    about = proposed if group.example else f"on {group.site}"
    return f"{group.count} × {group.asked}: {about}, since {spelt(group.oldest_ms)}. {answered_by(group, settings)}"


def answered_by(group: Alike, settings: Settings) -> str:
    """What a person does about it. Many are approved in a list only where each may be (`cli.many_approvals`)."""
    if group.asked != APPROVAL:
        return f"`remit review ls --kind {group.asked}`"
    if group.count == 1:
        return f"`remit approve {group.example}`"
    low = {group.risk, least_within(settings, (group.site,)).risk} == {RiskClass.LOW}
    if low and not group.several:
        return f"`remit approve --many --decision {group.decision_id}`"
    return f"`remit approve {group.example}` (one at a time)"


def _returned_tokens(conn: Connection, settings: Settings, after_ms: int, until_ms: int) -> tuple[Alert, int] | None:
    count, found = token_replays.between(conn, settings.gateway.tenant, after_ms, until_ms, TOKENS_MAX)
    if not found:
        return None
    summary, more = f"{count} token{'s' * (count != 1)} came back after being spent or revoked", count - len(found)
    if more:
        summary, until_ms = f"{summary}; {more} of them are named in the next message", found[-1].at_ms
    return Alert(kind="tokens.returned", summary=summary, lines=tuple(_told(conn, found))), until_ms


def _told(conn: Connection, found: tuple[Returned, ...]) -> Iterator[str]:
    for token in found:
        whose = f"{token.jti} of {token.sub}, client {token.client_id}"
        used = ", ".join(token_replays.used_for(conn, token)) or "nothing"
        undo = f"if its agent does not know of that, `remit revoke token {token.jti}` undoes it"
        yield f"{whose}: {token.code} at {spelt(token.at_ms)}. Accepted with it: {used}; {undo}"


def _log_held_back(conn: Connection, settings: Settings, after_ms: int, until_ms: int) -> tuple[Alert, int] | None:
    held = held_back_bytes(conn.engine)
    if held <= WAL_BYTES_MAX:
        return None
    summary = f"{held // 2**20} MiB of the journal's log are held back by a reader, and the log grows"
    line = "`remit doctor` names who has the journal open: end the program that keeps a long read open"
    return Alert(kind="journal.held_back", summary=summary, lines=(line,)), until_ms


_TOPICS: Final = {
    periodic_jobs.QUESTIONS: _questions,
    periodic_jobs.RETURNED_TOKENS: _returned_tokens,
    periodic_jobs.LOG: _log_held_back,
}
