"""The worker's job that sends outcome events. It follows `[webhook.NAME]` in remit.toml without a restart."""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from capabilities.resources import AGENT_PREFIX
from execution.bus.signals import ANY_TOPIC
from execution.ports import WebhookEvent
from execution.store.commands import outcome_queue
from execution.store.errors import StoreError
from server.configuration.loader import ConfigError, load_settings_as_written
from server.jobs.idle import idle_poll
from server.runtime.installation import Installation

if TYPE_CHECKING:
    from execution.outcome_events.sender import DeliveryFailure

_RECHECK_S: Final = 60.0
_SIGNAL_PAUSE_S: Final = 0.5


async def send_outcomes(at: Installation) -> None:
    """Run until cancelled. Without a webhook, it looks at remit.toml when a command changes, and not at the journal."""
    receivers = ConfiguredReceivers(at)
    while True:
        if await receivers.agents():
            await _send_while_configured(at, receivers)
        else:
            await at.signals.wait(ANY_TOPIC, at.signals.mark(), _RECHECK_S)
            await asyncio.sleep(_SIGNAL_PAUSE_S)


async def _send_while_configured(at: Installation, receivers: ConfiguredReceivers) -> None:
    from execution.outcome_events.sender import OutcomeSender  # most homes have no webhook

    sender = OutcomeSender(
        store=at.store,
        statuses=at.status,
        clock=at.clock,
        ids=at.ids,
        receivers=receivers,
        link=at.config.settings.console.link,
        idle=idle_poll(at),
    )
    await sender.run()


class ConfiguredReceivers:
    """The `Receivers` of a home. Their URLs come only from its files, so the journal cannot redirect an event."""

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._settings = at.config.settings
        self._registered: set[str] = set()
        self._registered_s = 0.0

    async def agents(self) -> Collection[str]:
        with suppress(ConfigError):  # the lookup of operators reports it
            self._settings = load_settings_as_written(self._at.config.home)
        agents = {AGENT_PREFIX + name for name in self._settings.webhook}
        is_due = agents != self._registered or self._at.clock.awake_s() > self._registered_s + _RECHECK_S
        if agents and is_due:
            with suppress(StoreError):  # the next call tries again
                await self._register(agents)
        return agents

    async def has_lost_access(self, principal: str, command_id: str) -> bool:
        from server.permissions.ended_agents import has_lost_access

        now_ms = self._at.clock.now_ms()
        return await self._at.store.read(partial(has_lost_access, self._settings, principal, command_id, now_ms))

    async def post(self, principal: str, event: WebhookEvent) -> DeliveryFailure | None:
        from server.jobs.outcome_posts import post_event

        config = replace(self._at.config, settings=self._settings)
        return await post_event(config, self._at.clock, principal.removeprefix(AGENT_PREFIX), event)

    async def _register(self, agents: set[str]) -> None:
        """Add what a restore or an edit by hand has left out. Nothing is removed, because another host may have it."""
        store = self._at.store
        for agent in agents - await store.read(outcome_queue.receivers):
            await store.transact(partial(outcome_queue.add_receiver, principal=agent), locks=outcome_queue.LOCKS)
        self._registered = agents
        self._registered_s = self._at.clock.awake_s()
