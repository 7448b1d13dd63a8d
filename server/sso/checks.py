"""Asks the provider again about each linked person, with their refresh token.

A provider that responds but fails for one account pauses that person's access. An outage of Dex's directory looks like
this for everyone.
"""

import asyncio
import logging
from http import HTTPStatus
from pathlib import Path

from _remit.error_codes import ErrorCode
from adapters.openid import Account, OpenIdProvider, ProviderError
from server.configuration.loader import Config
from server.configuration.sso.memberships import changing_memberships, read_memberships
from server.configuration.sso_sections import LinkSection
from server.machine import SystemClock
from server.sso.accounts import linked_people
from server.sso.provider import connect, delete_refresh_token, load_refresh_token, save_refresh_token, sso_of

log = logging.getLogger("remit.sso")


async def check_due_accounts(config: Config, stop: asyncio.Event) -> bool:
    """Check the accounts that are due. Return whether the provider gave a result for each."""
    links = _due_links(config)
    if not links:
        return True
    try:
        provider = await connect(config)
    except ProviderError as error:
        log.warning("cannot check accounts with the single sign-on provider: %s", error)
        return False
    is_complete = True
    for name, link in links.items():
        if stop.is_set():
            break
        try:
            await _check_account(config, provider, name, link)
        except ProviderError as error:
            log.warning("cannot check %s with the single sign-on provider: %s", name, error)
            is_complete = False
    return is_complete


def _due_links(config: Config) -> dict[str, LinkSection]:
    """Return the links to check, and delete the refresh tokens of people who were removed."""
    sso, people, due = sso_of(config.settings), linked_people(config.settings), {}
    for account_id, membership in read_memberships(config.home).items():
        if not membership.is_renewable:
            continue
        if account_id not in people:
            _stop_checking(config.home, account_id)
            continue
        link = config.settings.operator[people[account_id]].sso
        age_ms = SystemClock().now_ms() - (membership.refused_at_ms or membership.checked_at_ms)
        if link and link.issuer == sso.issuer and abs(age_ms) >= sso.check_every_s * 1000:
            due[people[account_id]] = link
    return due


async def _check_account(config: Config, provider: OpenIdProvider, name: str, link: LinkSection) -> None:
    """Refresh one account. If the person signs in meanwhile, that newer result is kept."""
    home, account_id, asked_at_ms = config.home, link.account_id, SystemClock().now_ms()
    before = read_memberships(home)[account_id]
    if load_refresh_token(home, account_id) is None:
        _stop_checking(home, account_id)
        return

    def has_signed_in() -> bool:
        return read_memberships(home)[account_id].checked_at_ms != before.checked_at_ms

    try:
        account = await _ask_twice_after_failure(config, provider, account_id)
    except ProviderError as error:
        if not error.is_final:
            if not error.may_concern_account:
                raise
            await provider.check_health(error)
        if not has_signed_in():
            _end_access(home, name, account_id, error)
        return
    if account is None or has_signed_in():
        return
    if account.subject != link.subject:
        raise ProviderError(ErrorCode.INVALID_RESPONSE, "it described another account")
    groups = account.groups or ()
    if set(groups) != set(before.groups):
        log.info("the groups of %s have changed", name)
    times = {"checked_at_ms": asked_at_ms, "signed_in_at_ms": before.last_sign_in_ms, "refused_at_ms": None}
    _update(home, account_id, groups=groups, email=account.email, **times)


async def _ask_twice_after_failure(config: Config, provider: OpenIdProvider, account_id: str) -> Account | None:
    """HTTP 500 can be a refusal, but a single one is more likely a passing fault."""
    try:
        return await _ask(config, provider, account_id)
    except ProviderError as error:
        if error.status != HTTPStatus.INTERNAL_SERVER_ERROR:
            raise
    return await _ask(config, provider, account_id)


async def _ask(config: Config, provider: OpenIdProvider, account_id: str) -> Account | None:
    """Return what the provider says now, or None if the refresh token was replaced or deleted meanwhile."""
    token = load_refresh_token(config.home, account_id)
    if token is None:
        return None
    tokens = await provider.refresh(token)
    if load_refresh_token(config.home, account_id) != token:
        return None
    # Save it now, because the next request may fail.
    save_refresh_token(config.home, account_id, str(tokens.get("refresh_token") or token))
    return await provider.account(tokens, sso_of(config.settings).groups_claim, nonce=None)


def _end_access(home: Path, name: str, account_id: str, refusal: ProviderError) -> None:
    """Keep a refresh token that may work again, so that access returns by itself if the provider was at fault."""
    log.warning("the single sign-on provider no longer confirms %s: %s", name, refusal)
    if refusal.is_final:
        _update(home, account_id, is_withdrawn=True)
        _stop_checking(home, account_id)
    else:
        _update(home, account_id, refused_at_ms=SystemClock().now_ms())


def _stop_checking(home: Path, account_id: str) -> None:
    delete_refresh_token(home, account_id)
    _update(home, account_id, is_renewable=False)


def _update(home: Path, account_id: str, **fields: object) -> None:
    with changing_memberships(home) as memberships:
        memberships[account_id] = memberships[account_id].model_copy(update=fields)
