"""Every kind of system, and the log, hides the same nested secrets and keeps the same values readable."""

import base64
import json
import logging
from urllib.parse import quote, quote_plus

import pytest
import yaml

from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.secret_names import looks_secret
from adapters.kubernetes.objects.changed_passwords import like_saved, without_unchanged_secrets
from adapters.kubernetes.objects.masked_lines import with_stored_secrets
from adapters.kubernetes.objects.passwords import mask_text, mask_value
from execution.intents.redaction import mask_secrets, with_secret_patterns, without_credentials
from remit import CREDENTIAL_MASK, find_secrets, mask_credentials
from server.configuration.loader import ConfigSecret
from server.observability.logs import JsonFormatter, TerminalFormatter
from tests.support.nested_secrets import ORDINARY, PASSWORD, SECRET, leaks, spellings


def logged(text, *secrets, kind=JsonFormatter):
    formatter = kind()
    formatter.hide(map(ConfigSecret, secrets))
    return formatter.format(logging.makeLogRecord({"msg": text, "levelname": "INFO", "name": "test", "detail": text}))


def wrapped(value):
    return without_credentials(value, with_secret_patterns([]))


SYSTEMS = {
    "a structured result": lambda document: wrapped({"structured": document}),
    "a text result": lambda document: wrapped({"text": json.dumps(document, indent=2)}),
    "a result in a sentence": lambda document: wrapped({"text": f"Found it: {json.dumps(document)}. Anything else?"}),
    "a result of Python": lambda document: wrapped({"text": str({"ok": True, "next": None} | document)}),
    "a result in YAML": lambda document: wrapped({"text": yaml.safe_dump(document)}),
    "a Kubernetes object": lambda document: mask_value({"spec": document}),
    "a ConfigMap's JSON": lambda document: mask_value({"data": {"app.json": json.dumps(document)}}),
    "a ConfigMap's YAML": lambda document: mask_value({"data": {"app.yaml": yaml.safe_dump(document)}}),
    "a pod's log": lambda document: mask_text(f"started\n10:00:00 loaded {json.dumps(document)}\n"),
    "Remit's log": lambda document: logged(f"the server said {json.dumps(document)}"),
    "a database": lambda document: Masker().value(json.dumps(document)),
}
NO_LABELS = ("a result in a sentence", "a result of Python", "YAML", "log")
"""Outside a whole JSON document, only a key can open a secret, and the `name` of a pair cannot."""


@pytest.mark.parametrize("system", SYSTEMS)
def test_nested_secrets_are_masked(system):
    documents = [each for each in SECRET if "name" not in each or not system.endswith(NO_LABELS)]
    assert [document for document in documents if leaks(SYSTEMS[system](document))] == []


@pytest.mark.parametrize("system", [name for name in SYSTEMS if name != "a database"])
def test_names_ids_counts_and_schemas_stay_readable(system):
    """A database masks the whole object under a secret's name."""
    results = (str(SYSTEMS[system](document)) for document in ORDINARY)
    assert [result for result in results if CREDENTIAL_MASK in result] == []


def test_a_document_that_is_cut_off_is_masked_and_a_masked_one_stays_as_it_is():
    for document in SECRET:
        text = json.dumps(document)
        assert leaks(mask_credentials(text.rstrip('"]}'))) == []
        masked = mask_credentials(text)
        assert (json.loads(masked).keys(), find_secrets(masked)) == (document.keys(), [])


@pytest.mark.parametrize(
    ("start", "piece"),
    [
        ("", '{"passwords":'),
        ("", '{"secrets":[{"a":"b"},'),
        ("x", '"passwords":{'),
        ("x", "'passwords':{'"),
        ("x", '"passwords":["a" "b"],'),
        ('{"passwords":', "["),
        ("", "passwords:\n"),
        ("passwords:\n", "  - a: b c \n"),
        ("passwords:\n  a: ", "b "),
        ('{"secret":{"a":"', "a-"),
    ],
)
def test_a_long_or_deep_document_is_scanned(start, piece):
    """A scan that takes quadratic time would not finish."""
    text = start + piece * (300_000 // len(piece))
    assert all(0 <= first < last <= len(text) for first, last in find_secrets(text, name="config"))


@pytest.mark.parametrize("kind", [JsonFormatter, TerminalFormatter])
def test_the_log_hides_the_same_forms_of_a_known_secret_as_a_result(kind):
    secret = 'Zq81 xw+Lk/77"pa?>'
    logins = (base64.b64encode(f"{user}:{secret}".encode()).decode() for user in ("a", "ab", "abc"))
    encoded = base64.urlsafe_b64encode(secret.encode()).decode()
    for form in (
        secret,
        quote(secret),
        quote(secret, safe=""),
        quote_plus(secret),
        json.dumps(secret),
        encoded,
        *logins,
    ):
        middle = form[len(form) // 2 - 3 : len(form) // 2 + 3]
        assert middle not in mask_secrets(f"sent {form} today", [secret])
        assert middle not in logged(f"sent {form} today", secret, kind=kind), form
    assert "sent nothing today" in logged("sent nothing today", secret, kind=kind)


def test_the_key_of_a_second_factor_is_secret_in_any_spelling():
    factors = ("twofa", "two_fa", "2fa", "tfa", "mfa", "two_factor", "two_step", "totp", "google2fa", "authenticator")
    names = [f"{factor}_{part}" for factor in factors for part in ("key", "seed", "secret", "backup_codes")]
    names = [each for name in names for each in (*spellings(name), name.upper())]
    assert [name for name in names if not looks_secret(name, "users", {name: "text"})] == []
    assert [name for name in names if PASSWORD in mask_credentials(f"{name}={PASSWORD}")] == []
    ordinary = ("twofa_enabled", "twofa_method", "twofa_key_id", "has_twofa_key", "sofa_key", "multi_step_key")
    assert [name for name in ordinary if looks_secret(name, "users", {name: "text"})] == []


def test_kubernetes_saves_no_unchanged_nested_secret_and_still_compares_with_older_copies():
    old, new = ({"spec": {"passwords": {"admin": PASSWORD}, "size": size}} for size in (1, 2))
    before, after = without_unchanged_secrets(old, new)
    assert leaks([before, after]) == []
    assert (like_saved(new, before, after), like_saved(new, old, new)) == (after, new)


@pytest.mark.parametrize("write", [json.dumps, yaml.safe_dump])
def test_a_config_map_that_was_read_with_masks_gets_its_nested_secrets_back(write):
    text = write({"passwords": {"admin": PASSWORD}, "workers": 2}, indent=2)
    stored = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"app.conf": text}}
    read = mask_value(stored)["data"]["app.conf"]
    sent = with_stored_secrets({"data": {"app.conf": read.replace(": 2", ": 3")}}, stored)
    assert (leaks(read), sent["data"]["app.conf"]) == ([], text.replace(": 2", ": 3"))
