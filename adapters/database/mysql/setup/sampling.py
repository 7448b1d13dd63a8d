"""Samples the values of columns on MySQL and MariaDB."""

import asyncio
from typing import Final

from asyncmy.errors import MySQLError

from adapters.database.mysql.address import Address
from adapters.database.mysql.errors import is_from_server, reason
from adapters.database.mysql.inspection.readable_columns import TYPE_NAME
from adapters.database.mysql.names import quoted
from adapters.database.mysql.secret_sources import KEY_KIND
from adapters.database.mysql.setup.connection import connected
from adapters.database.mysql.setup.url import OwnerLogin
from adapters.database.privacy.samples import VALUE_CHARS_MAX, SampleSql
from adapters.database.settings import Settings
from adapters.database.setup.plan import SetupError
from adapters.database.setup.sampling import QUERY_TIMEOUT_S, Sampling

_COLUMNS: Final = f"""
SELECT table_schema, table_name, column_name, {TYPE_NAME}, {KEY_KIND}
FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name NOT IN (
  SELECT table_name FROM information_schema.views WHERE table_schema = DATABASE())
"""  # noqa: S608 - only constants are inserted


class MysqlSampleSql(SampleSql):
    """Values travel as hexadecimal text. The server copies the rows that it searches, so it searches fewer."""

    columns = _COLUMNS
    rows_max = 2000
    quoted = staticmethod(quoted)

    def cut(self, column: str, type_name: str) -> str:
        """Return the first bytes, or the first characters in UTF-8."""
        start = f"LEFT({column}, {VALUE_CHARS_MAX})"
        return start if type_name.endswith(("blob", "binary")) else f"CONVERT({start} USING utf8mb4)"

    def encoded(self, value: str) -> str:
        """Return the bytes as text."""
        return f"HEX({value})"


def sample_mysql(owner: OwnerLogin, settings: Settings) -> Sampling:
    """Sample on a connection of its own. Raises SetupError if that fails."""
    try:
        return asyncio.run(sample_as(owner.address, owner.user, owner.password, settings))
    except MySQLError as error:
        problem = f"Cannot sample the database's columns: {reason(error)}."
        raise SetupError("setup_failed", problem, "Nothing was changed. Try again.") from None


async def sample_as(address: Address, user: str, password: str, settings: Settings) -> Sampling:
    """Sample with this login. Raises the driver's errors."""
    is_mariadb = settings.location.product == "MariaDB"
    timeout = f"max_statement_time = {QUERY_TIMEOUT_S}" if is_mariadb else f"max_execution_time = {QUERY_TIMEOUT_S}000"
    async with connected(address, user, password) as query:
        sampling = Sampling(settings, await query(_COLUMNS))
        await query(f"SET SESSION {timeout}, lock_wait_timeout = 1")
        while sql := sampling.next_query():
            try:
                sampling.record(await query(sql))
            except MySQLError as error:
                if not is_from_server(error):
                    raise
                sampling.record(None)
    return sampling
