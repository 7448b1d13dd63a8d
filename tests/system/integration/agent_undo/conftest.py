import pytest

from tests.adapters.database.conftest import any_db as any_db
from tests.adapters.database.conftest import db as db
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import mysql_servers as mysql_servers
from tests.adapters.database.conftest import new_mysql_bed as new_mysql_bed
from tests.adapters.database.conftest import pg as pg
from tests.support.connectors import connector_home


@pytest.fixture
def desk(tmp_path):
    return connector_home(tmp_path / "home")
