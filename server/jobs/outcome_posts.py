"""Posts one outcome event to the webhook that remit.toml gives an agent."""

import asyncio
import re
from contextlib import suppress
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.unjournaled import send_unjournaled
from adapters.notify.webhook import WebhookEndpoint
from execution.core.outcomes import Landed, Unprepared
from execution.core.quiescence import Bounds
from execution.outcome_events.sender import DEADLINE_S, DeliveryFailure
from execution.ports import Clock, WebhookEvent
from server.configuration.loader import Config, ConfigError
from server.observability.logs import hide_in_logs
from server.runtime.conditions.webhooks import UNUSABLE

_HEADER: Final = re.compile(r"([A-Za-z0-9_-]{1,64}): *([!-~][ -~]{0,4095})")
_OWN_HEADERS: Final = re.compile(
    r"host|connection|expect|te|upgrade|(transfer|accept)-encoding|content-.*|webhook-(id|timestamp|signature)"
)


def parse_header(line: str) -> dict[str, str]:
    """Parse `Name: value`. Raises ValueError without revealing the value."""
    found = _HEADER.fullmatch(line.strip())
    if found is None:
        raise ValueError('the header must be NAME or "NAME: VALUE", in one line of ASCII')
    if _OWN_HEADERS.fullmatch(found[1].lower()):
        raise ValueError(f"Remit sets the header {found[1]} itself")
    return {found[1]: found[2]}


async def post_event(config: Config, clock: Clock, agent: str, event: WebhookEvent) -> DeliveryFailure | None:
    """Send the event once. Return None if the receiver accepted it."""
    try:
        endpoint = _endpoint(config, clock, agent)
    except ConfigError, KeyError, ValueError:
        return DeliveryFailure(UNUSABLE)
    try:
        async with asyncio.timeout(DEADLINE_S):  # this includes the time to connect
            result = await send_unjournaled(endpoint.send(event), DEADLINE_S)
    except TimeoutError:
        return DeliveryFailure(ErrorCode.NO_ANSWER_IN_TIME)
    except Unprepared as error:
        return DeliveryFailure(error.code)
    finally:
        await endpoint.aclose()
    if isinstance(result, Landed):
        return None
    return DeliveryFailure(result.code, result.retry_after_s)


def _endpoint(config: Config, clock: Clock, agent: str) -> WebhookEndpoint:
    """The files are read for each event, so that a new URL or secret needs no restart."""
    section = config.settings.webhook[agent]
    files = {"url": section.url_file, "secret": section.secret_file, "header": section.header_file}
    values = {key: config.secret(f"webhook.{agent}", key, file, None) for key, file in files.items() if file}
    signing = [values["secret"]]
    if section.has_old_secret(clock.now_ms()):
        with suppress(ConfigError):  # deleting its file ends the overlap
            values["old_secret"] = config.secret(f"webhook.{agent}", "old_secret", section.old_secret_file, None)
            signing.append(values["old_secret"])
    hide_in_logs(values.values())
    return WebhookEndpoint(
        values["url"].value,
        " ".join(each.value for each in signing),
        Bounds(),
        lambda: clock.now_ms() / 1000,
        private=section.private,
        network=config.network(),
        headers=parse_header(values["header"].value) if "header" in values else None,
    )
