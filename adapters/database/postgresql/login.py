"""The parameters with which Remit connects to PostgreSQL."""

from typing import Any, Final

from adapters.database.postgresql.tls import url_parameters
from adapters.database.settings import Settings

CONNECTION_DEFAULTS: Final = {
    "connect_timeout": "10",
    "application_name": "remit",
    "keepalives_idle": "15",
    "keepalives_interval": "5",
    "tcp_user_timeout": "30000",
}


def login_parameters(settings: Settings, *, is_writer: bool) -> dict[str, Any]:
    """Return psycopg's arguments for one login. Prepared statements are off, because a pooler would lose them."""
    password = settings.writer_password if is_writer else settings.reader_password
    return {
        **CONNECTION_DEFAULTS,
        **url_parameters(settings.connection_url),
        "user": (settings.writer if is_writer else settings.reader) + settings.login_suffix,
        "password": password.get() if password else None,
        "client_encoding": "UTF8",
        "prepare_threshold": None,
    }
