"""How much a bot may propose."""

from dataclasses import asdict, dataclass
from typing import Final

from server.configuration.settings import ClientSection, Settings

QUOTA_MAX: Final = 1_000_000
_LABELS: Final = {
    "open": "unfinished commands",
    "uses": "proposals per token",
    "proposals": "proposals in all",
    "upload_mib": "MiB of pictures a day",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class BotQuotas:
    """The keys of the same names in `[client.NAME]`. None leaves one as it is."""

    open: int | None = None
    uses: int | None = None
    proposals: int | None = None
    upload_mib: int | None = None

    def given(self) -> dict[str, int]:
        """Return the keys to set."""
        return {key: value for key, value in asdict(self).items() if value is not None}

    def gains(self, before: ClientSection, proposals_before: int) -> list[str]:
        """Describe the quotas that are higher than before."""
        earlier = {
            "open": before.open,
            "uses": before.uses,
            "proposals": proposals_before,
            "upload_mib": before.upload_mib,
        }
        return [f"{value:,} {_LABELS[key]}" for key, value in self.given().items() if value > earlier[key]]


UNCHANGED: Final = BotQuotas()
DEFAULTS: Final = BotQuotas(open=500, uses=1_000, upload_mib=500)
"""A night's work, which leaves half of a new home's unfinished commands to other agents."""


def describe_quotas(settings: Settings, client: ClientSection, proposals: int) -> str:
    """Describe a bot's quotas, and the installation's if it is reached first."""
    text = f"It may make {proposals:,} proposals, with {client.open:,} unfinished at a time."
    if client.open > settings.limits.open_commands:
        text += f" All agents together may have only {settings.limits.open_commands:,}: see [limits] open_commands."
    if settings.site:
        text += f" If it publishes, it may upload {client.upload_mib:,} MiB of pictures a day."
    return text
