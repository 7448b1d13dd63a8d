"""The `[team]` section, which makes a server shared."""

from typing import Final, Literal

from pydantic import Field

from server.configuration.listeners import ConfigSection

DAILY_FOLDER: Final = "backups/daily"
URL_PATTERN: Final = r"^https://[a-z0-9.-]+(:[0-9]{1,5})?$"


class TwoApproversSection(ConfigSection):
    """The changes that need two approvers. Any one condition is enough, and a plan's calls count together."""

    rows: int | None = Field(default=None, ge=0)
    """Changes that write more than this many rows or objects."""
    deleted_rows: int | None = Field(default=None, ge=0)
    """Changes with which an agent deletes more than this many rows or objects in 24 hours. 0 means every deletion."""
    irreversible: bool = False
    """Changes that Remit cannot undo."""


class TeamSection(ConfigSection):
    """A server that several people share. `remit up --url` writes this section."""

    url: str | None = Field(default=None, pattern=URL_PATTERN)
    """HTTPS URL of the TLS proxy. It turns on sign-in and the console, and overrides the listeners' `public_url`."""
    stopped: bool = False
    """Set it in place of `url` to stop sharing a PostgreSQL journal, which otherwise remembers its team."""
    host: str = "127.0.0.1"
    """Address on which `remit up` accepts the proxy's requests."""
    port: int = Field(default=8780, ge=1, le=65_535)
    """Port on which `remit up` accepts the proxy's requests."""
    self_approval: tuple[str, ...] = ()
    """Systems on which people may approve their own agents' changes."""
    two_approvers: dict[str, TwoApproversSection] = Field(default_factory=dict)
    """The changes that need two approvers, by system or `*` for all. `remit people two-approvers` writes them."""
    rules: Literal["all", "short", "none"] = "short"
    """Approval rules that may apply to people's agents. `short` ones name the agent and last at most an hour."""
    backup_folder: str = Field(default=DAILY_FOLDER, min_length=1)
    """Folder for the daily backups, unless `[backup]` sets `folder`."""
    backups_kept: int = Field(default=7, ge=0, le=366)
    """Number of daily backups to keep, unless `[backup]` sets `kept`. 0 turns them off."""

    @property
    def is_shared(self) -> bool:
        """Whether several people use this server."""
        return self.url is not None


def reachable_host(listen_host: str) -> str:
    """Return the address at which this machine reaches a listener, which may listen on all addresses."""
    return {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(listen_host, listen_host)  # noqa: S104 (nothing is bound here)
