"""A field named `key` is a secret if the rest of its record says so."""

import base64
import hashlib
import json

import pytest

from execution.core.calls.refusals import CREDENTIAL_MASK
from execution.secrets.credentials import mask_credentials
from server.setup.wrapping.suggestions import credential_risk

KEY = base64.b64encode(hashlib.sha512(b"key").digest()).decode()
HEX = hashlib.sha256(b"key").hexdigest()
RECORDS = [
    '{"algorithm": "hmac-sha256", "id": "transfer.", "key": "@", "type": "TSIGKey"}',
    '{"key": "@", "owner": {"type": "user"}, "algorithm": "HMAC-MD5.SIG-ALG.REG.INT"}',
    '[{"cipher": "aes-256-gcm", "key": "@"}, {"keyAlgorithm": "HmacSHA512", "keyMaterial": "@"}]',
    '{"type": "api_key", "key": "@"}',
    '{"kty": "oct", "k": "@"}',
    '{"kty": "OKP", "crv": "Ed25519", "d": "@"}',
    "{'alg': 'HS256', 'key': '@'}",
    "- name: transfer\n  algorithm: hmac-sha256\n  key: @\n",
    " algorithm: hmac-sha256\n-key: @\n+key: @\n",
    'key "transfer" { algorithm hmac-sha256; secret "@"; };',
    "<tsig><algorithm>hmac-sha1</algorithm><key>@</key></tsig>",
]


@pytest.mark.parametrize("record", RECORDS)
def test_the_key_of_a_secret_algorithm_is_masked(record):
    for text in (record, json.dumps({"text": record})):
        for key in (KEY, HEX, "c2VjcmV0"):
            assert mask_credentials(text.replace("@", key)) == text.replace("@", CREDENTIAL_MASK)


def test_escapes_inside_a_key_are_masked_with_it():
    escaped = f"{HEX}\\/{HEX}\\u002B{HEX}"
    assert mask_credentials(RECORDS[0].replace("@", escaped)) == RECORDS[0].replace("@", CREDENTIAL_MASK)


@pytest.mark.parametrize(
    "record",
    [
        {"key": "SHOP-1234", "summary": "Use algorithm: hmac-sha256"},
        {"key": HEX, "summary": "Use algorithm: hmac-sha256"},
        {"key": "transfer-key", "algorithm": "hmac-sha256", "key_id": HEX},
        {"key": "DATABASE_PASSWORD", "type": "secret"},
        {"key": base64.b64encode(b"/config/replicas").decode()},
        {"key": KEY, "algorithm": "ed25519"},
        {"key": HEX, "algorithm": "sha256"},
        {"Key": HEX, "ServerSideEncryption": "AES256", "SSECustomerAlgorithm": "AES256"},
        {"key": HEX, "encryption": {"algorithm": "AES256"}},
        [{"algorithm": "hmac-sha256"}, {"key": HEX}],
        {"kty": "RSA", "n": KEY, "e": "AQAB"},
    ],
)
def test_other_keys_stay_visible(record):
    assert mask_credentials(json.dumps(record)) == json.dumps(record)


def test_a_read_of_a_kind_of_key_may_reveal_credentials():
    risky = ["get_tsigkey", "getCryptokey", "list_preauthkeys", "get_encryption_key"]
    ordinary = ["list_keys", "get_issue_by_key", "get_publickey", "valkey_get", "hkeys", "list_ssh_keys", "get_whiskey"]
    assert [name for name in risky + ordinary if credential_risk(name, "")] == risky
