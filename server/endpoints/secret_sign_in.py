"""Authenticates a bot by its client ID and secret (RFC 6749 §2.3.1), in the forms that OAuth clients send."""

import base64
from collections.abc import Mapping
from urllib.parse import unquote

from server.configuration.client_secrets import is_current_secret
from server.configuration.settings import Settings


def authenticated_bot(settings: Settings, authorization: str, form: Mapping[str, str], now_ms: int) -> str | None:
    """Return the name of the bot whose ID and secret the request has, or None."""
    form_id = form.get("client_id", "")
    form_secret = form.get("client_secret", "")
    client_id, secret = _basic_login(authorization) if authorization else (form_id, form_secret)
    # Some clients send their credentials in both places, which is unambiguous only if they agree.
    if form_id not in ("", client_id) or form_secret not in ("", secret):
        return None
    name = client_id.strip().removeprefix("client:")
    client = settings.client.get(name)
    if client is None or not is_current_secret(client, secret.strip(), now_ms):
        return None
    return name


def _basic_login(authorization: str) -> tuple[str, str]:
    scheme, _, encoded = authorization.partition(" ")
    if scheme.lower() != "basic":
        return "", ""
    try:
        login = base64.b64decode(encoded).decode()
    except ValueError:
        return "", ""
    # An ID may come with an unescaped colon, as `client:NAME`. A secret has none.
    client_id, _, secret = login.rpartition(":")
    return unquote(client_id), unquote(secret)
