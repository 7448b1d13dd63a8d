"""Reminds owners once a day of the bots whose access is about to end."""

from functools import partial
from typing import Final

from execution.ports.alerts import Alert
from execution.text.timestamps import format_timestamp
from server.jobs import schedule
from server.jobs.alert_readers import divided
from server.jobs.bot_status import Bot, list_bots
from server.permissions.viewer import Viewer
from server.runtime.installation import Installation

KIND: Final = "bot.ending"
_JOB: Final = "bot_reminders"
_EVERY_MS: Final = 86_400_000


async def bot_alerts(at: Installation, now_ms: int) -> list[Alert]:
    """Return today's reminder, unless another worker has sent it."""
    due = [bot for bot in await list_bots(at) if bot.is_due]
    if not due or await at.store.read(lambda conn: schedule.last_start_ms(conn, _JOB, now_ms)) > now_ms - _EVERY_MS:
        return []
    claim = partial(schedule.claim_job, name=_JOB, now_ms=now_ms, every_ms=_EVERY_MS)
    if not await at.store.transact(claim, locks=schedule.LOCKS):
        return []
    return [divided(_alert(due), partial(_alert_for_owner, due))]


def _alert_for_owner(due: list[Bot], viewer: Viewer) -> Alert | None:
    own = [bot for bot in due if bot.owner == viewer.name]
    return _alert(own) if own else None


def _alert(due: list[Bot]) -> Alert:
    owners = ", ".join(sorted({bot.owner for bot in due}))
    subject = "your bot needs" if len(due) == 1 else "your bots need"
    return Alert(kind=KIND, summary=f"{owners}: {subject} a renewal", lines=tuple(map(_reminder, due)))


def _reminder(bot: Bot) -> str:
    return (
        f"The access of {bot.owner}'s bot {bot.name} {bot.status}. It works until "
        f"{format_timestamp(bot.decision.valid_until_ms)} at the latest. "
        f"An administrator can run `remit bot renew {bot.name} --until 90d`."
    )
