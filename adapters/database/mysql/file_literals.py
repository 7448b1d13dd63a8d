"""Writes a file's rows for MySQL and MariaDB."""

from collections.abc import Sequence

from adapters.database.files.literals import FileLiterals
from adapters.database.mysql.names import literal
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.text import normalized


class MysqlFileLiterals(FileLiterals):
    """The two servers write a row differently."""

    @staticmethod
    def normalized(sql: str) -> str:
        return normalized(sql)

    def row(self, literals: Sequence[str]) -> str:
        assert isinstance(self.session, MysqlSession)
        return ("" if self.session.is_mariadb else "ROW") + super().row(literals)

    def text(self, value: str) -> str:
        return literal(value)
