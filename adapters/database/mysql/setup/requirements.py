"""Refuses a server or an owner that setup cannot work with, before it changes anything."""

import re
from typing import Final

from adapters.database.mysql.names import quoted, remit_database
from adapters.database.mysql.setup.grants import missing_privileges
from adapters.database.mysql.setup.scripts import quoted_account
from adapters.database.mysql.setup.survey import Survey
from adapters.database.settings import Settings
from adapters.database.setup.logins import has_own_logins
from adapters.database.setup.plan import SetupError

_MYSQL_MIN: Final = (8, 0)
_MARIADB_MIN: Final = (10, 6)
_MARIADB_MASKS_MIN: Final = (10, 10)
"""The first release with RANDOM_BYTES, which makes the masks' key."""
_IMITATIONS: Final = re.compile(r"tidb|vitess|planetscale|oceanbase", re.I)
# The catalog procedure runs with the owner's rights, and sees triggers only with TRIGGER.
_OWNER_PRIVILEGES: Final = ("SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "TRIGGER", "GRANT OPTION")
_ROUTINE_PRIVILEGES: Final = ("CREATE ROUTINE", "ALTER ROUTINE", "EXECUTE")
REMIT_DATABASE_PRIVILEGES: Final = ("SELECT", "CREATE", "DROP", "CREATE VIEW", *_ROUTINE_PRIVILEGES, "GRANT OPTION")


def require_version(version: str, *, has_masks: bool) -> None:
    """Raise SetupError for an old release, or for another product that speaks MySQL's protocol."""
    number = _release(version)
    is_mariadb = "mariadb" in version.lower()
    if _IMITATIONS.search(version) or number < (_MARIADB_MIN if is_mariadb else _MYSQL_MIN):
        fix = "Remit needs InnoDB on MySQL 8.0 or MariaDB 10.6, or on a later release."
        raise SetupError("unsupported_database", f"The server's version, {version}, is not supported.", fix)
    if has_masks and is_mariadb and number < _MARIADB_MASKS_MIN:
        raise SetupError("unsupported_database", "Masks need MariaDB 10.10 or later.", "Use --leave-out instead.")


def _release(version: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", version)[:2]))


def allows_masks(settings: Settings, found: Survey, *, is_for_administrator: bool) -> bool:
    """Return whether the server can compute masks, and the owner can create their views."""
    if found.is_mariadb and _release(found.version) < _MARIADB_MASKS_MIN:
        return False
    return is_for_administrator or not missing_privileges(found.grants, ["CREATE VIEW"], remit_database(settings))


def require_writable(found: Survey) -> None:
    """Raise SetupError if the server would refuse every write."""
    if found.is_read_only:
        raise SetupError(
            "setup_failed", "The server is read-only.", "Use the URL of the primary server, or add --read-only."
        )
    if found.logs_statements:
        problem = "The server has binlog_format = STATEMENT, so InnoDB would refuse Remit's READ COMMITTED writes."
        raise SetupError("setup_failed", problem, "Set binlog_format to ROW or MIXED.")


def require_owner_rights(settings: Settings, found: Survey, *, creates_logins: bool, changes_grants: bool) -> None:
    """Raise SetupError with the grants that the owner lacks."""
    user = found.account.rpartition("@")[0]
    owner = quoted_account(found.account)
    missing: list[str] = []
    grants = []
    for database, needed in _needed_privileges(settings, found).items():
        used = [privilege for privilege in needed if changes_grants or privilege != "GRANT OPTION"]
        if lacking := missing_privileges(found.grants, used, database):
            missing += [privilege for privilege in lacking if privilege not in missing]
            grants.append(f"GRANT {', '.join(lacking)} ON {_granted_name(found, database)}.* TO {owner};")
    on_server = [grant for grant in found.grants if not grant.schema]
    if creates_logins and missing_privileges(on_server, ["CREATE USER"], found.database):
        missing.append("CREATE USER")
        grants.append(f"GRANT CREATE USER ON *.* TO {owner};")
    if missing:
        problem = f'"{user}" lacks {", ".join(missing)}, which setup needs. Nothing was changed.'
        if "GRANT OPTION" in missing and not (has_own_logins(settings) or settings.mask):
            problem += (
                f" Setup needs no GRANT OPTION if both logins have EXECUTE on {remit_database(settings)}.*, and the "
                f"writer has SELECT, INSERT and UPDATE on {found.database}.*."
            )
        fix = "Use an administrator's login, or add --print-sql and give them the SQL. Or have them run: "
        raise SetupError("setup_failed", problem, fix + " ".join(grants))


def _needed_privileges(settings: Settings, found: Survey) -> dict[str, tuple[str, ...]]:
    if remit_database(settings) != found.database:
        return {found.database: _OWNER_PRIVILEGES, remit_database(settings): REMIT_DATABASE_PRIVILEGES}
    for_masks = ("CREATE VIEW",) if settings.mask else ()
    return {found.database: (*_OWNER_PRIVILEGES, *_ROUTINE_PRIVILEGES, *for_masks)}


def _granted_name(found: Survey, database: str) -> str:
    """The server uses only one of an account's grants on a database, so a new right must go to the existing one."""
    names = (grant.schema for grant in found.grants if grant.schema and grant.covers(database))
    return quoted(next(names, database))
