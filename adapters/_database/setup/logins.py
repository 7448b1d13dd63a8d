"""Chooses the names and passwords of the reader and the writer."""

from __future__ import annotations

from typing import Any

from adapters._database.settings import Settings
from adapters._database.setup.plan import Request, SetupError
from remit import Secret


def own_logins(marker_schema: str) -> tuple[str, str]:
    """Return the names of the reader and the writer that setup creates."""
    return f"{marker_schema}_reader", f"{marker_schema}_writer"


def has_own_logins(settings: Settings) -> bool:
    """Return whether setup made the logins. It never changes the rights of other logins on the user's tables."""
    return (settings.reader, settings.writer) == own_logins(settings.marker_schema)


def login_settings(request: Request, suffix: str) -> dict[str, Any]:
    """Return the settings of the named, saved or new logins. A pooler needs `suffix` after their names."""
    saved = request.saved
    marker_schema = saved.marker_schema if saved else request.marker_schema
    names = [login.removesuffix(suffix) for login, _ in request.logins] or own_logins(marker_schema)
    if saved and request.logins and names != [saved.reader, saved.writer]:
        raise SetupError("exists", "This name already has other logins.", "Unwrap it first, or choose another name.")
    if request.logins:
        passwords = [None if password is None else Secret(password) for _, password in request.logins]
    elif saved and not has_own_logins(saved):
        names = [saved.reader, saved.writer]
        passwords = [saved.reader_password, saved.writer_password]
    else:
        known = [saved.reader_password, saved.writer_password] if saved else [None, None]
        passwords = [password or Secret(request.new_password()) for password in known]
    return {
        "login_suffix": suffix,
        "marker_schema": marker_schema,
        "reader": names[0],
        "writer": names[1],
        "reader_password": passwords[0],
        "writer_password": passwords[1],
    }
