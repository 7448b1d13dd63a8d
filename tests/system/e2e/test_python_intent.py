"""The code in the tutorial is the example package, and its test passes. `test_tutorials.py` runs its commands."""

import re
import runpy
import subprocess
import sys
import threading

import pytest

from tests.repo.tree import ROOT, text
from tests.system.e2e.world import environment

EXAMPLE = ROOT / "examples/refund"


def blocks(language, shop):
    tutorial = text("docs/tutorials/python-intents.md").replace(":8900", f":{shop.server_port}")
    return re.findall(rf"^```{language}\n(.*?)^```", tutorial, re.MULTILINE | re.DOTALL)


def kinds(shop):
    return [row["kind"] for row in shop.rows.values()]


@pytest.fixture
def shop():
    with runpy.run_path(str(EXAMPLE / "remit_refund/shop.py"))["ShopServer"](0) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server
        server.shutdown()


def test_the_tutorial_shows_the_package_and_its_own_test_passes(shop, tmp_path):
    source, *_, test = blocks("python", shop)
    assert source == text("examples/refund/remit_refund/__init__.py")
    (tmp_path / "test_refund.py").write_text(test)
    (tmp_path / "pytest.ini").touch()  # A reader has pytest's default settings, not this repository's.
    variables = environment(PYTHONPATH=f"{ROOT}:{EXAMPLE}")
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout
    assert kinds(shop) == ["holds", "refunds", "emails"]
