"""Concurrent calls share one token request."""

import asyncio

import pytest

from adapters.http.oauth import AccessTokens
from execution.core.outcomes import Unsent
from tests.testbeds.vendors.base import Vendor


class Issuer(Vendor):
    status = 200

    def respond(self, request):
        return self.status, {"access_token": f"token-{len(self.requests)}", "expires_in": 3600}


@pytest.fixture
def issuer(patient_connections):
    with Issuer() as running:
        yield running


async def five_calls(tokens):
    return await asyncio.gather(*(tokens.get() for _ in range(5)))


async def test_five_calls_fetch_one_token_also_after_it_was_rejected(issuer):
    tokens = AccessTokens(f"{issuer.url}/token", "me", "secret", "", lambda: 1.0)
    assert await five_calls(tokens) == ["token-1"] * 5
    tokens.discard()
    assert await five_calls(tokens) == ["token-2"] * 5


async def test_waiting_calls_share_a_failure_and_a_later_call_tries_again(issuer):
    tokens = AccessTokens(f"{issuer.url}/token", "me", "secret", "", lambda: 1.0)
    issuer.status = 401
    assert await five_calls(tokens) == [Unsent(code="not_authenticated")] * 5
    issuer.status = 200
    assert await tokens.get() == "token-2"
