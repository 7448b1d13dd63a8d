"""Lock files must be complete, because they are installed without resolution.

Also covers the bill of materials and the vulnerability audit.
"""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.supply.audit import AUDITED, NOT_AUDITED, VULNERABLE, audit
from tests.supply.bill import bill
from tests.supply.locks import Environment, Pin, declared, environments, holds, needed, pins


def is_met(requirement: Requirement, locked: dict[str, Pin], environment: Environment) -> bool:
    pin = locked.get(canonicalize_name(requirement.name))
    return (
        pin is not None
        and holds(pin.requirement, environment)
        and requirement.specifier.contains(pin.version, prereleases=True)
    )


@pytest.mark.behaviour("threat.48")
@pytest.mark.parametrize("lock", ["requirements.lock", "requirements-dev.lock"])
def test_lock_file_contains_all_transitive_dependencies_for_every_platform(lock: str) -> None:
    locked = pins(lock)
    assert all(pin.hashes for pin in locked.values())
    wanted = [*declared(lock), *(pin.requirement for pin in locked.values())]
    missing = {
        f"{requirement} on {environment['sys_platform']}, Python {environment['python_version']}"
        for environment in environments()
        for requirement in needed(wanted, environment)
        if not is_met(requirement, locked, environment)
    }
    assert missing == set()


def test_bill_of_materials_lists_every_locked_package() -> None:
    made = bill()
    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(made) is None
    document: dict[str, Any] = json.loads(made)
    locked = pins("requirements.lock")
    listed = {(each["name"], each["version"]) for each in document["components"]}
    assert listed == {(name, pin.version) for name, pin in locked.items()}
    assert document["metadata"]["component"]["name"] == "remit"
    uses = {each["ref"]: each.get("dependsOn", []) for each in document["dependencies"]}
    assert "cryptography" in uses["pyjwt"], "what an extra asks for is used, too"
    assert "mcp" in uses["remit"]


class Service(BaseHTTPRequestHandler):
    """What osv.dev answers: one distribution is known to be bad."""

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        name = asked["package"]["name"]
        events = [{"introduced": "0"}, {"fixed": "99"}]
        affected = {"package": asked["package"], "ranges": [{"type": "ECOSYSTEM", "events": events}]}
        known = {"id": "PYSEC-1", "summary": "bad", "published": "2026-01-01T00:00:00Z", "affected": [affected]}
        answer = json.dumps({"vulns": [known]} if name == "bad" else {}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, format: str, *args: object) -> None:
        """Says nothing."""


@pytest.fixture
def service() -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), Service) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/v1/query"
        server.shutdown()
        thread.join()


@pytest.mark.behaviour("threat.48")
@pytest.mark.behaviour("supply.audited")
def test_audit_fails_on_a_known_vulnerability_or_an_unreachable_service(
    tmp_path: Path, service: str, capsys: pytest.CaptureFixture[str]
) -> None:
    lock = tmp_path / "some.lock"
    lock.write_text(f"good==1.0 --hash=sha256:{'0' * 64}\n")
    assert audit(str(lock), service) == AUDITED
    lock.write_text(f"good==1.0 --hash=sha256:{'0' * 64}\nbad==1.0 --hash=sha256:{'0' * 64}\n")
    assert audit(str(lock), service) == VULNERABLE
    assert "bad 1.0 has PYSEC-1, mended in 99" in capsys.readouterr().err
    assert audit(str(lock), "http://127.0.0.1:1/v1/query") == NOT_AUDITED, "nobody listens there"
    assert "NOT AUDITED" in capsys.readouterr().err
