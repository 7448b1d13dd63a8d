"""One table of documents with nested secrets and with ordinary values, for every kind of system that masks them."""

import json

PASSWORD = "Tulip!road42"
KEY = "q7Lm2Xv9Rt4Bn8Kc" + "3Wd6Zp1Hs5Jf0YgA"
DIGITS = "9b2f6c1d0e8a47b3" * 2
SEED = "JBSWY3DPEHPK3PXP"
SECRET_VALUES = (PASSWORD, KEY, DIGITS, SEED)

# Each § is a secret. The keys are spelled in each case.
_SECRET = """
{"passwords": {"admin": §}}
{"passwords": {"root": §, "read_only": §}}
{"passwords": {"ann@example.no": §}}
{"passwords": {"prod": {"app": §}}}
{"passwords": [{"user": "ann"}, §]}
{"admin_passwords": {"prod": [§, §]}}
{"passphrases": {"backup": §}}
{"password": {"value": §}}
{"password": {"old": §, "new": §}}
{"db_password": {"plain_text": §}}
{"password": {"data": {"value": §}}}
{"api_keys": {"prod": §}}
{"api_keys": {"stripe": {"live": §}}}
{"api_keys": {"stripe": {"app": §}}}
{"api_keys": [{"name": "prod", "value": §}]}
{"api_key": {"current": §}}
{"client_secrets": {"web_app": §}}
{"client_secret": {"value": §}}
{"secrets": {"db": §}}
{"secrets": [{"key": "db", "value": §}]}
{"secret": {"data": {"db": §}}}
{"access_tokens": {"github": §}}
{"credentials": {"github": §}}
{"recovery_codes": {"ann": [§]}}
{"spec": {"items": [{"config": {"api_keys": {"prod": §}}}]}}
{"name": "passwords", "value": {"admin": §}}
{"twofa_key": §}
{"two_factor_seed": {"value": §}}
"""
_ORDINARY = """
{"secret": {"secret_name": "web-tls", "default_mode": 420, "items": [{"key": "tls.crt", "path": "tls.crt"}]}}
{"secrets": [{"name": "db-login-2024", "namespace": "shop-production", "kind": "Secret", "api_version": "v1"}]}
{"secrets": ["db-password", "stripe-live"]}
{"image_pull_secrets": [{"name": "registry-login"}]}
{"password": {"name": "db-login", "key": "admin-password"}}
{"password": {"value_from": {"secret_key_ref": {"name": "db-login", "key": "root2024"}}}}
{"password": {"min_length": 12, "algorithm": "argon2id", "strength": "strong", "changed": "2024-01-05T10:00:00Z"}}
{"tokens": {"input": 1200, "output": "12345678", "model_name": "large-2024-05"}}
{"tokens": [{"text": "Hello", "lemma": "hello"}]}
{"api_keys": [{"id": "k-20240105-7", "owner": "ann@example.org", "scopes": ["read:orders"], "created": "2024-01-05"}]}
{"api_keys": {"prod": {"key_id": "3f2b8c1e-7a4d-4e9b-b6c5-0d1e2f3a4b5c", "team": "platform-eng"}, "count": 3}}
{"api_keys": {"prod": {"customer": "cus_Nf3x8Kq2Lm7Zp1", "owner": "3f2b8c1e-7a4d-4e9b-b6c5-0d1e2f3a4b5c"}}}
{"credentials": {"username": "svc_reports01", "host": "db01.example.org", "region": "eu-west-1"}}
{"private_key": {"algorithm": "ECDSA", "encoding": "PKCS8", "rotation_policy": "Always"}}
{"service_account_token": {"audience": "sts.example.org", "expiration_seconds": 3607, "path": "token"}}
{"properties": {"password": {"type": "string", "format": "password", "pattern": "^[a-z0-9]{8,}$", "title": "Login"}}}
{"properties": {"api_keys": {"type": "array", "items": {"$ref": "#/$defs/Key2"}, "description": "All of them."}}}
{"passwords": {}, "release": {"channel": "stable-2024a"}, "list": [{"api_keys": []}, {"prod": "build-2024a"}]}
{"twofa_enabled": "sometimes", "twofa_method": "authenticator", "twofa_key_id": "k-20240105-7"}
"""


def spellings(name):
    """Return a name in snake, camel and kebab case."""
    first, *rest = name.split("_")
    return name, first + "".join(map(str.title, rest)), name.replace("_", "-")


def _spelled(value, case):
    if isinstance(value, dict):
        return {spellings(key)[case]: _spelled(each, case) for key, each in value.items()}
    return [_spelled(each, case) for each in value] if isinstance(value, list) else value


def _documents(table, secrets):
    lines = (line.replace("§", json.dumps(secret)) for line in table.strip().splitlines() for secret in secrets)
    texts = (json.dumps(_spelled(json.loads(line), case)) for line in lines for case in range(3))
    return list(map(json.loads, dict.fromkeys(texts)))


SECRET = _documents(_SECRET, SECRET_VALUES)
ORDINARY = _documents(_ORDINARY, [""])


def leaks(shown):
    """Return the secrets that are in a result."""
    return [secret for secret in SECRET_VALUES if secret in str(shown)]
