"""The connector is declared without the code that runs it."""

import inspect
import subprocess
import sys
from dataclasses import fields

from adapters.database import connector
from adapters.database.batches.tool import SQL_TOOL
from adapters.database.loading import load
from tests.repo.tree import ROOT
from tests.support.desk import Desk

DATABASES = """
[intent.notes]
connector = "database"
path = "{folder}/notes.db"
"""
SERVER = """
[intent.{scheme}]
connector = "database"
url = "{scheme}://db.invalid/shop"
reader = "reader"
reader_password_file = "reader"
read_only = true
"""
LIST_MODULES = "import sys, server.cli.main as cli; assert cli.run(sys.argv[1:]) == 0; print(*sys.modules)"
CONNECTOR_MODULES_MAX = 25


def test_ls_imports_no_sql_parser(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init").code == 0
    with (desk.home / "remit.toml").open("a") as config:
        config.write(DATABASES.format(folder=tmp_path))
        config.writelines(SERVER.format(scheme=scheme) for scheme in ("postgresql", "mysql"))
    command = [sys.executable, "-c", LIST_MODULES, "ls", "--home", desk.home]
    modules = subprocess.check_output(command, cwd=ROOT, text=True).split()
    assert "sqlglot" not in modules
    assert 0 < sum(name.startswith("adapters.database") for name in modules) <= CONNECTOR_MODULES_MAX


def test_the_declared_write_has_every_option_of_its_implementation():
    (write,) = connector.writes
    for declared, implemented in ((write, SQL_TOOL), (write.undo, SQL_TOOL.undo)):
        for name in {field.name for field in fields(declared)} - {"undo"}:
            options = getattr(declared, name), getattr(implemented, name)
            assert all(map(inspect.isfunction, options)) or options[0] == options[1], name


def test_every_deferred_function_is_implemented():
    declarations = (connector, *connector.tools, connector.writes[0].undo)
    deferred = [each for owner in declarations for each in vars(owner).values() if inspect.iscoroutinefunction(each)]
    assert deferred
    for function in deferred:
        implemented = load(inspect.getclosurevars(function).nonlocals["name"])
        assert inspect.iscoroutinefunction(implemented)
        assert implemented is not function
