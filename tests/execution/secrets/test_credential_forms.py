"""Which texts count as credentials by their form, and which are left alone."""

import base64
import json

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from hypothesis import given
from hypothesis import strategies as st

from execution.core.calls.refusals import CREDENTIAL_MASK
from execution.secrets.credentials import contains_credential, mask_credentials
from tests.support.credentials import ENCODED_KEY, KEY, KEY_LINES, KUBECONFIG, PUBLIC_KEY, pem

SSH_KEY = pem(ed25519.Ed25519PrivateKey.from_private_bytes(bytes(range(32))), serialization.PrivateFormat.OpenSSH)
KUBECONFIG_SECRETS = ["test-token", "two words", ENCODED_KEY[40:80], "wJalr"]
CREDENTIALS = {
    "key": (KEY, KEY_LINES),
    "key with CRLF": (KEY.replace("\n", "\r\n"), KEY_LINES),
    "key on one line": (KEY.replace("\n", " "), KEY_LINES),
    "OpenSSH key": (SSH_KEY, SSH_KEY.splitlines()[1:-1]),
    "encrypted key": (KEY.replace("-\n", "-\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,0A1B\n\n", 1), KEY_LINES),
    "key after a public one": (PUBLIC_KEY + KEY, KEY_LINES[:1]),
    "head of a key": ("\n".join(KEY.splitlines()[:2]), KEY_LINES[:1]),
    "tail of a key": ("\n".join(KEY.splitlines()[2:]), KEY_LINES[1:]),
    "key in a diff": ("".join(f"-{line}\n" for line in KEY.splitlines()), KEY_LINES),
    "key in a listing": ("".join(f"{n}: {line}\n" for n, line in enumerate(KEY.splitlines())), KEY_LINES),
    "key in PHP's JSON": (json.dumps(KEY).replace("/", "\\/").replace("+", "\\u002B"), [KEY_LINES[0][:12]]),
    "key in base64": (f"tls.key: {ENCODED_KEY}\ntype: tls", [ENCODED_KEY[40:80]]),
    "key in wrapped base64": (base64.encodebytes(KEY.encode()).decode(), [ENCODED_KEY[80:120]]),
    "kubeconfig": (KUBECONFIG, KUBECONFIG_SECRETS),
    "kubeconfig in JSON": (
        json.dumps({"kind": "Config", "users": [{"name": "a", "user": {"token": "test-token"}}]}, indent=1),
        ["test-token"],
    ),
    "kubeconfig in flow style": ("clusters: []\nusers: [{name: a, user: {token: test-token}}]", ["test-token"]),
    "kubeconfig in base64": (base64.b64encode(KUBECONFIG.encode()).decode(), ["YXBpVmVyc2lvbj"]),
    "header": ("GET / HTTP/1.1\nAuthorization: Bearer s3cr3t-value\n", ["s3cr3t-value"]),
    "basic login": ("curl -H 'authorization: Basic YWRtaW46aHVudGVyMg==' URL", ["YWRtaW46"]),
    "hook": ('{"authorization_header": "Bearer hooksecret", "active": true}', ["hooksecret"]),
    "hook without a scheme": ('{"authorization_header": "hook-secret"}', ["hook-secret"]),
    "header lists": ('{"Authorization": ["token abc123def456"]}', ["abc123def456"]),
    "name and value": ('[{"name": "Authorization", "value": "Basic dXNlcjpwdw=="}]', ["dXNlcjpwdw"]),
    "variable": ('PROXY_AUTHORIZATION="Bearer abc.def.ghi"', ["abc.def.ghi"]),
    "key header": ("X-Api-Key: 9f8e7d6c5b4a39281706f5e4d3c2b1a0", ["9f8e7d6c"]),
    "error": ("401 for Bearer eyJhbGciOiJIUzI1NiJ9.e30.c2lnbmF0dXJl.", ["eyJhbGci", "c2lnbmF0dXJl"]),
}
ORDINARY = [
    "The token expires on Friday. Bearer bonds are in the safe. My password: ask Ann.",
    "Authorization: required for all purchases\nAuthorization: PO-2024-000123-revision2",
    "Authorization: Bearer authentication is used. Authorization: Basic training completed.",
    "Authorization: https://wiki.example.org/a1b2c3d4e5f6a7b8/approvals",
    *(
        f'curl -H "Authorization: Bearer {placeholder}"'
        for placeholder in (
            *("<token>", "$TOKEN", "${API_TOKEN}", "{{token}}", "YOUR_API_KEY", "your-token-here", "ACCESS_TOKEN"),
            *("xxxxxxxxxxxx", "sk-proj-abc...", "eyJhbGciOi…", "my-api-token", "access_token", "[redacted]"),
        )
    ),
    "-----BEGIN PRIVATE KEY-----\n...\n-----END PRIVATE KEY-----",
    "-----BEGIN RSA PRIVATE KEY-----\nMIIEpAIBAAKCAQEA...\n-----END RSA PRIVATE KEY-----",
    f"A key starts with -----BEGIN PRIVATE KEY-----. See commit {'3f2a' * 10}.",
    PUBLIC_KEY,
    f"-----BEGIN PRIVATE KEY-----\n(yours)\n-----END PRIVATE KEY-----\n{PUBLIC_KEY}",
    "kind: Config\nusers:\n- name: me\n  user:\n    token: <your token>\n    client-key-data: DATA+OMITTED",
    "user: ann\ntoken: silver\npassword: see the safe",
    '{"authorization": null, "token": 12345678, "kind": "Config", "user": {"token": null}}',
    base64.b64encode(b"An ordinary note that is long enough to fill a line.").decode(),
]


@pytest.mark.parametrize("levels", range(3))
@pytest.mark.parametrize("case", CREDENTIALS)
def test_a_credential_is_masked_also_inside_json(case, levels):
    text, secrets = CREDENTIALS[case]
    for _ in range(levels):
        text = json.dumps({"text": text, "next": "kept"})
    masked = mask_credentials(text)
    assert (contains_credential(text), contains_credential(masked)) == (True, False)
    for _ in range(levels):
        document = json.loads(masked)
        assert document["next"] == "kept"
        masked = document["text"]
    assert CREDENTIAL_MASK in masked
    assert [secret for secret in secrets if secret in masked] == []


def test_only_the_values_of_a_kubeconfig_are_masked():
    expected = KUBECONFIG
    for secret in ("test-token", "two words", ENCODED_KEY, "wJalr/K7MDENG"):
        expected = expected.replace(secret, CREDENTIAL_MASK)
    assert mask_credentials(KUBECONFIG) == expected


@pytest.mark.parametrize("text", ORDINARY)
def test_prose_placeholders_and_public_keys_are_kept(text):
    for form in (text, json.dumps(text), json.dumps({"text": text}, ensure_ascii=False)):
        assert mask_credentials(form) == form


PIECES = [
    *("token", "user", "kind", "Config", "clusters", "Authorization", "Bearer ", "name", "value", "A_TOKEN"),
    *(": ", ":", '"', "'", "\\", "\n", ",", " ", "{", "[", "n", "/", "é", "\x01", "abc123def456", KEY[:31], *KEY_LINES),
]
TEXTS = st.lists(st.sampled_from(PIECES), max_size=8).map("".join)


@given(
    st.recursive(
        TEXTS | st.integers() | st.none(), lambda each: st.lists(each) | st.dictionaries(TEXTS, each), max_leaves=5
    )
)
def test_json_stays_valid(value):
    text = json.dumps({"kind": "Config", "user": {"token": value, "Authorization": value}, "last": 1})
    assert json.loads(mask_credentials(text))["last"] == 1


@pytest.mark.parametrize(
    "piece", ["\\", " ", "A", "-", KEY[:31], "Authorization: ", "Bearer ", '\n"token": "', "aB" * 20 + "-"]
)
def test_a_long_repetitive_text_is_processed(piece):
    """A pattern that takes quadratic time would not finish."""
    text = "kind: Config\nuser: {\n" + piece * (400_000 // len(piece))
    assert mask_credentials(text).startswith("kind: Config")
