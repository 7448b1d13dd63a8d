"""Connects to the configured provider, and stores each account's refresh token."""

from pathlib import Path
from typing import Final

from adapters.openid import OpenIdProvider, Registration
from capabilities.errors import KeyFileError
from capabilities.keyfile import read_private_file
from server.configuration.loader import Config
from server.configuration.settings import Settings
from server.configuration.sso.memberships import write_private_file
from server.configuration.sso_sections import SsoSection
from server.exits import CommandFailed

CALLBACK_PATH: Final = "/sso/callback"
TOKEN_BYTES_MAX: Final = 65_536


def sso_of(settings: Settings) -> SsoSection:
    """Return the `[sso]` section. Raises CommandFailed."""
    if settings.sso is None:
        raise CommandFailed("sso_off", "Single sign-on is not set up.", "Run `remit sso setup --help`.")
    return settings.sso


def redirect_uri(settings: Settings) -> str:
    """Return the URL to register at the provider. Raises CommandFailed."""
    origin = settings.console.origin()
    if origin is None:
        fix = "Run `remit up --url https://HOST` first."
        raise CommandFailed("no_console", "Single sign-on needs the console's URL.", fix)
    return origin + CALLBACK_PATH


async def connect(config: Config, secret: str | None = None) -> OpenIdProvider:
    """Load the provider's metadata. `secret` replaces the stored one. Raises ProviderError, ConfigError."""
    sso = sso_of(config.settings)
    registration = Registration(
        issuer=sso.issuer,
        client_id=sso.client_id,
        client_secret=secret or config.secret("sso", "client_secret", sso.client_secret_file, None).value,
        redirect_uri=redirect_uri(config.settings),
    )
    provider = OpenIdProvider(registration, config.network())
    await provider.discover()
    return provider


def load_refresh_token(home: Path, account_id: str) -> str | None:
    """Return the account's refresh token, if one is stored and readable."""
    try:
        return read_private_file(home / _token_file(account_id), bytes_max=TOKEN_BYTES_MAX).decode(errors="replace")
    except KeyFileError:
        return None


def save_refresh_token(home: Path, account_id: str, token: str) -> None:
    """Store the account's refresh token. Raises KeyFileError."""
    write_private_file(home, _token_file(account_id), token.encode())


def delete_refresh_token(home: Path, account_id: str) -> None:
    """Delete the account's refresh token, if there is one."""
    (home / _token_file(account_id)).unlink(missing_ok=True)


def _token_file(account_id: str) -> str:
    return f"secrets/sso-{account_id}.token"
