"""Chooses the names and passwords of the reader and the writer."""

from collections.abc import Sequence
from typing import Any

from adapters.database.settings import Settings
from adapters.database.setup.plan import Request, SetupError
from remit import Secret


def own_logins(marker_schema: str) -> tuple[str, str]:
    """Return the names of the reader and the writer that setup creates."""
    return f"{marker_schema}_reader", f"{marker_schema}_writer"


def has_own_logins(settings: Settings) -> bool:
    """Return whether setup made the logins. It never changes the rights of other logins on the user's tables."""
    own = own_logins(settings.marker_schema)
    return all(name == own[is_writer] for is_writer, name in settings.logins)


def login_names(settings: Settings) -> list[str]:
    """Return the names of all logins, including the one that follows migrations."""
    names = [name for _, name in settings.logins]
    return [*names, settings.granter] if settings.follow_migrations else names


def instead_of_existing_logins(settings: Settings) -> str:
    """Say how to have setup create the logins."""
    if settings.read_only:
        return "Use the owner's URL without --reader to have Remit create one"
    return "Omit --reader and --writer to have Remit create them"


def login_settings(request: Request, suffix: str) -> dict[str, Any]:
    """Return the settings of the named, saved or new logins. A pooler needs `suffix` after their names."""
    saved = request.saved
    marker_schema = saved.marker_schema if saved else request.marker_schema
    if request.is_read_only:
        return {"login_suffix": suffix, "marker_schema": marker_schema, **_reader_settings(request, suffix)}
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


def _reader_settings(request: Request, suffix: str) -> dict[str, Any]:
    saved = request.saved
    if request.logins:
        ((login, password),) = request.logins
        if saved and login.removesuffix(suffix) != saved.reader:
            raise SetupError("exists", "This name already has another login.", "Unwrap it first.")
        return {"reader": login.removesuffix(suffix), "reader_password": Secret(password) if password else None}
    if saved and (saved.reader_password or not has_own_logins(saved)):
        return {"reader": saved.reader, "reader_password": saved.reader_password}
    name = saved.reader if saved else own_logins(request.marker_schema)[0]
    return {"reader": name, "reader_password": Secret(request.new_password())}


def can_only_read(rights: Sequence[tuple[Any, ...]]) -> bool:
    """Whether a login with these rights, as `reader_problem` takes them, could be the reader."""
    return all(kind == "read" for kind, *_ in rights)
