"""A project outside the checkout extends the installed wheel, although its own modules have the names of Remit's."""

import re
import shutil
import subprocess
import sys

import pytest

from tests.repo.tree import ROOT, text
from tests.support.installing import installed_wheel

pytestmark = pytest.mark.xdist_group("extending")
MYPY_SETTINGS = """
[mypy]
cache_dir = /dev/null
# No public type comes from these libraries, and reading them would take most of the time.
[mypy-sqlalchemy.*,alembic.*,psycopg.*,mcp.*,mcp_types.*,rich.*,typer.*,cryptography.*,opentelemetry.*,httpx2.*,nats.*]
follow_imports = skip
follow_imports_for_stubs = True
"""
TYPED_NAMES = """
import server
from remit import HttpSystem, Proxy, read_text
from remit.testing import Harness
"""
REVEALED = {
    "server.app": "str",
    "HttpSystem": "adapters.http.system.HttpSystem",
    "Proxy": "adapters.http.network.Proxy",
    "read_text": "-> str",
    "Harness": "server.setup.authoring.harness.Harness",
}
PROGRAM = """
import asyncio, sys
import capabilities
import pydantic, remit
from remit.testing import Harness

assert "server" not in sys.modules
import adapters.http, execution, server
import remit.orders.memory
from remit import *

class Note(pydantic.BaseModel):
    title: str

async def main():
    notes = []
    step = remit.Step("add", lambda ctx: notes.append(ctx.key), lookup=lambda ctx: ctx.key if notes else None)
    async with Harness(remit.Intent("note", summary="Add one.", arguments=Note, key="title", steps=[step])) as harness:
        harness.crash_after("add")
        print((await harness.run(title="tea")).state, len(notes), await harness.audit())

asyncio.run(main())
print(server.app, adapters.http.app, execution.app, capabilities.app)
"""


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    return installed_wheel(tmp_path_factory.mktemp("wheel") / "venv").with_name("python")


@pytest.fixture
def project(tmp_path):
    (tmp_path / "server.py").write_text('app = "mine"\n')
    return tmp_path


def output_in(project, *command):
    done = subprocess.run(command, cwd=project, env={"HOME": str(project)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def python_blocks(tutorial):
    return re.findall(r"(?ms)^```python[^\n]*\n(.*?)^```", text(f"docs/tutorials/{tutorial}"))


def test_the_tutorials_and_public_names_pass_strict_type_checking(python, project):
    connector, connector_test = python_blocks("connector.md")
    intent, checks, *_, intent_test = python_blocks("python-intents.md")
    shutil.copytree(ROOT / "examples/refund/remit_refund", project / "remit_refund")
    files = {
        "flags.py": connector,
        "test_flags.py": connector_test,
        "remit_refund/__init__.py": intent + checks,
        "test_refund.py": intent_test,
        "typed_names.py": TYPED_NAMES + "".join(f"reveal_type({name})\n" for name in REVEALED),
        "mypy.ini": MYPY_SETTINGS,
    }
    for name, content in files.items():
        (project / name).write_text(content)
    report = output_in(project, sys.executable, "-m", "mypy", "--strict", "--python-executable", python, ".")
    for expected, revealed in zip(REVEALED.values(), re.findall(r"Revealed type is (.*)", report), strict=True):
        assert expected in revealed, report


def test_the_harness_and_the_command_run_beside_the_projects_own_modules(python, project):
    (project / "adapters").mkdir()
    for name in ("adapters/__init__.py", "adapters/http.py", "execution.py", "capabilities.py"):
        shutil.copy(project / "server.py", project / name)
    assert output_in(project, python, "-c", PROGRAM) == "SUCCESS 1 []\nmine mine mine mine\n"
    assert "remit" in output_in(project, python, "-m", "remit", "--version").lower()
