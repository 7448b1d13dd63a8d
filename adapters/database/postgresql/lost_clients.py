"""The settings with which PostgreSQL itself ends a transaction whose client never comes back.

Inside a request it relies on TCP keepalives, which reach only as far as a pooler or a tunnel, and from version 17 also
on the write's time limit.
"""

import math
from typing import Final

_SET: Final = "pg_catalog.set_config('{}', '{}', true)"
_KEEPALIVES: Final = {"tcp_keepalives_idle": "15s", "tcp_keepalives_interval": "5s"}
_ON_LINUX: Final = {"tcp_user_timeout": "60s", "client_connection_check_interval": "5s"}
"""A server on another system may refuse these, or log a complaint in each transaction."""


def lost_client_settings(idle_limit_s: float, total_limit_s: float | None = None) -> str:
    """Return the expressions for a SELECT. Behind a pooler, the keepalives reach only as far as the pooler."""
    everywhere = _KEEPALIVES | {"idle_in_transaction_session_timeout": _duration(idle_limit_s)}
    changes = [_SET.format(name, value) for name, value in everywhere.items()]
    changes += [_if_off(name, value, " AND pg_catalog.version() ~ 'linux'") for name, value in _ON_LINUX.items()]
    if total_limit_s is not None:
        changes.append(_if_off("transaction_timeout", _duration(total_limit_s)))
    return ", ".join(changes)


def _if_off(name: str, value: str, condition: str = "") -> str:
    """Keep the administrator's own value, and skip a setting that this release lacks."""
    return f"CASE WHEN pg_catalog.current_setting('{name}', true) = '0'{condition} THEN {_SET.format(name, value)} END"


def _duration(seconds: float) -> str:
    return f"{math.ceil(seconds * 1000)}ms"


SETUP_SAFEGUARDS: Final = f"SELECT {lost_client_settings(idle_limit_s=60)}"
"""For the transactions of setup and of following, which do not use the client's sessions."""
