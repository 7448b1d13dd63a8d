"""A client proves who it is with a short-lived assertion that it has signed for this issuer."""

import pytest

from capabilities.assertion import ASSERTION_S_MAX, ID_CHARS_MAX, AssertionVerifier
from capabilities.errors import CredentialCode, CredentialError
from capabilities.token import SKEW_S
from tests.system.security.forge import ABSENT, EC_KEY, ISSUER, KEY, NOW_S, STRANGER, token

VERIFIER = AssertionVerifier(clients={"bot": KEY.verification_key()}, issuer=ISSUER)
CLAIMS = {"iss": "bot", "sub": "bot", "aud": ISSUER, "iat": NOW_S, "exp": NOW_S + 60, "jti": "first"}
HEADER = {"alg": "EdDSA"}


def assertion(**changes):
    return token({name: value for name, value in (CLAIMS | changes).items() if value is not ABSENT}, HEADER)


INVALID = {
    "an access token": (token(CLAIMS, HEADER | {"typ": "at+jwt"}), CredentialCode.WRONG_TOKEN_TYPE),
    "another algorithm": (token(CLAIMS, {"alg": "ES256"}, EC_KEY.sign), CredentialCode.ALGORITHM_MISMATCH),
    "another key": (token(CLAIMS, HEADER, STRANGER.sign), CredentialCode.BAD_SIGNATURE),
    "no JSON": (token("{", HEADER), CredentialCode.MALFORMED_PAYLOAD),
    "an unknown client": (assertion(sub="other", iss="other"), CredentialCode.UNKNOWN_KEY),
    "a list of clients": (assertion(sub=["bot"]), CredentialCode.UNKNOWN_KEY),
    "another issuer": (assertion(iss="other"), CredentialCode.WRONG_ISSUER),
    "another audience": (assertion(aud="https://other.example"), CredentialCode.WRONG_AUDIENCE),
    "two audiences": (assertion(aud=[ISSUER, "https://other.example"]), CredentialCode.WRONG_AUDIENCE),
    "an unknown claim": (assertion(scope="all"), CredentialCode.UNKNOWN_CLAIM),
    "no ID": (assertion(jti=ABSENT), CredentialCode.MISSING_CLAIM),
    "a long life": (assertion(exp=NOW_S + ASSERTION_S_MAX + 1), CredentialCode.LIFETIME_TOO_LONG),
    "too early": (assertion(nbf=NOW_S + SKEW_S + 1), CredentialCode.NOT_YET_VALID),
    "expired": (assertion(iat=NOW_S - 100, exp=NOW_S - SKEW_S), CredentialCode.EXPIRED),
    "a boolean time": (assertion(nbf=True), CredentialCode.INVALID_CLAIM),
    "a negative time": (assertion(nbf=-1), CredentialCode.INVALID_CLAIM),
    "a numeric ID": (assertion(jti=7), CredentialCode.INVALID_CLAIM),
    "a long ID": (assertion(jti="x" * (ID_CHARS_MAX + 1)), CredentialCode.INVALID_CLAIM),
    "an ID beyond ASCII": (assertion(jti="é"), CredentialCode.INVALID_CLAIM),
    "an ID with a line break": (assertion(jti="a\nb"), CredentialCode.INVALID_CLAIM),
}


def test_a_valid_assertion_names_its_client_and_its_id():
    verified = VERIFIER.verify(assertion(), NOW_S)
    assert (verified.client_id, verified.jti) == ("bot", "first")


@pytest.mark.parametrize(("raw", "code"), INVALID.values(), ids=INVALID)
def test_an_invalid_assertion_is_refused_with_its_cause(raw, code):
    with pytest.raises(CredentialError) as refused:
        VERIFIER.verify(raw, NOW_S)
    assert refused.value.code is code
