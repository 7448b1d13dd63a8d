"""The `[sso]` section, and the link between a person and their account."""

import hashlib
from typing import Final, Self

from pydantic import Field, model_validator

from capabilities.access_limits import AccessLimits
from server.configuration.limit_keys import EndTime, SystemTable, limits_from
from server.configuration.listeners import ConfigSection

ALL_SYSTEMS: Final = "*"
ISSUER_PATTERN: Final = r"^(https://[A-Za-z0-9.-]+|http://(127\.0\.0\.1|localhost))(:[0-9]{1,5})?(/[^\s?#]*)?$"


class GroupSection(ConfigSection):
    """What the members of one of the provider's groups may do."""

    use: tuple[str, ...] = ()
    """Systems on which members may use agents. `*` means all."""
    approve: tuple[str, ...] = ()
    """Systems on which members may approve. `*` means all."""
    read_only: bool = False
    """Let members' agents read, and propose nothing."""
    tables: tuple[SystemTable, ...] | None = None
    """Let members' agents change only these tables, each as `SYSTEM:TABLE`."""
    until: EndTime | None = None
    """When the group stops giving any access, such as `2030-01-31T18:00:00Z`."""

    @property
    def limits(self) -> AccessLimits:
        """What members' agents may change, and until when."""
        return limits_from(self.read_only, self.tables, self.until)


class SsoSection(ConfigSection):
    """Single sign-on with an OpenID Connect provider. `remit sso setup` writes this section."""

    issuer: str = Field(pattern=ISSUER_PATTERN)
    """The provider's issuer URL. It must use HTTPS unless it is on this machine."""
    client_id: str = Field(min_length=1)
    """Remit's client ID at the provider."""
    client_secret_file: str = "secrets/sso-client.secret"  # noqa: S105 (a path)
    """File that contains the client secret."""
    scopes: tuple[str, ...] = ("openid", "email", "profile")
    """Scopes to request."""
    groups_claim: str = Field(default="groups", min_length=1)
    """Claim that lists a person's groups."""
    check_every_s: int = Field(default=300, ge=1, le=86_400)
    """Interval at which the console asks the provider about each person."""
    lapse_after_s: int = Field(default=12 * 3_600, ge=2, le=30 * 86_400)
    """Time after the provider's last confirmation at which a person's access lapses."""
    sign_in_every_s: int | None = Field(default=None, ge=600, le=365 * 86_400)
    """Time after a person's last sign-in at the provider at which they must sign in again. A new setup sets 7 days."""
    trust_approvers: bool = False
    """Let the provider create approvers and add their passkeys, without `remit sso confirm`."""
    invited_only: bool = False
    """Accept only accounts that an invited person has linked."""
    accepted_unlinked: tuple[str, ...] = ()
    """People without a linked account who do not keep newcomers from joining. `--any-member` writes this."""
    accepted_removed: tuple[str, ...] = ()
    """Removed people who never linked an account and do not keep newcomers from joining."""
    group: dict[str, GroupSection] = Field(default_factory=dict)
    """Groups, by the name or ID that the provider sends."""

    @model_validator(mode="after")
    def _check_intervals(self) -> Self:
        if self.lapse_after_s < 2 * self.check_every_s:
            raise ValueError("the time until access lapses must be at least twice the interval between checks")
        return self


class LinkSection(ConfigSection):
    """A person's account at the single sign-on provider. The console writes this section."""

    issuer: str
    """The provider's issuer URL."""
    subject: str
    """The provider's identifier of the account."""
    follows_groups: bool = True
    """Whether the provider's groups decide this person's access. False for those whose key file is in the home."""
    unconfirmed_passkeys: tuple[str, ...] = ()
    """IDs of the passkeys that were added after single sign-on alone."""

    @property
    def account_id(self) -> str:
        """A name for the issuer and subject that is safe as a file name."""
        return hashlib.sha256(f"{self.issuer} {self.subject}".encode()).hexdigest()
