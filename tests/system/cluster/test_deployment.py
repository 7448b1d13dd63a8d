"""The files in deploy/ and the homes that `remit export-home` creates."""

import re
import shutil
import tomllib

import pytest

from server.configuration.loader import load_config
from server.doctor.intents import _check_programs
from server.intents.registry import build_catalog
from tests.repo.tree import ROOT, text
from tests.support.desk import Desk
from tests.support.services import free_port
from tests.system.cluster.deployment import DEPLOY, arguments_of, configure, deployment
from tests.system.cluster.workload import propose

ROLES = ("gateway", "worker", "console", "issuer")


@pytest.fixture
def admin(tmp_path):
    """A home with a custom intent whose secret is stored beside its code. Exporting does not open the database."""
    desk = Desk(tmp_path / "admin")
    assert desk.remit("init", "--operator", "olivia").code == 0
    shutil.copytree(ROOT / "examples/refund/remit_refund", desk.home / "intents")
    module = desk.home / "intents/__init__.py"
    module.write_text(module.read_text().replace("from remit_refund.", "from ."))
    for name in ("intents/shop.key", "secrets/journal.url", "tokens/writer"):
        (desk.home / name).write_text(f"the secret in {name}")
    refund = {"file": "intents/__init__.py", "url": "http://127.0.0.1", "eu": {"api_key_file": "intents/shop.key"}}
    configure(desk.home, database={"url_file": "secrets/journal.url"}, intent={"refund": refund})
    return desk


def files(home, *patterns):
    found = (path for pattern in patterns or ["**/*"] for path in home.glob(pattern))
    return {str(path.relative_to(home)) for path in found if path.is_file()}


@pytest.mark.parametrize("role", ROLES)
def test_a_role_gets_only_its_own_secrets(admin, tmp_path, role):
    home = tmp_path / role
    configure(admin.home, connectors={"enabled": True})
    assert admin.remit("export-home", role, str(home)).document["to_provide"] == []
    common = ("remit.toml", "keys/jwks.json", "secrets/journal.url", "intents/*.py")
    own = {
        "worker": ("secrets/*", "intents/shop.key", "checkpoints/journal.pub", "keys/intent-versions.key"),
        "issuer": ("keys/*.pem", "keys/connectors.secret"),
    }
    assert files(home) == {"exported.json"} | files(admin.home, *common, *own.get(role, ()))
    assert [path for path in (home, *home.rglob("*")) if path.stat().st_mode & 0o077] == []
    assert "propose_refund" in build_catalog(load_config(home)).intents


def test_a_new_export_replaces_old_secrets_and_keeps_local_state(admin, tmp_path):
    home = tmp_path / "worker"
    admin.remit("export-home", "worker", str(home))
    (home / "remit.db.highwater").write_text("local")
    (admin.home / "secrets/blog.password").write_text("rotated")
    (tmp_path / "outside.token").write_text("outside")
    admin.rewrite("secrets/github.token", "../outside.token")
    assert admin.remit("export-home", "worker", str(home)).document["to_provide"] == ["../outside.token"]
    assert not (home / "secrets/github.token").exists()
    assert (home / "secrets/blog.password").read_text() == "rotated"
    assert (home / "remit.db.highwater").read_text() == "local"


def test_export_refuses_to_overwrite_an_unrelated_directory_or_file(admin, tmp_path):
    admin.remit("export-home", "worker", str(tmp_path / "worker"))
    before = files(tmp_path)
    for target in (tmp_path / "worker", admin.home, admin.settings, tmp_path):
        assert admin.remit("export-home", "gateway", str(target)).error == "home_exists"
    assert files(tmp_path) == before


@pytest.mark.parametrize(
    "sections",
    [
        {"notify": {"chat": {"format": "slack", "url": "https://127.0.0.1/services/s3cret"}}},
        {"publications": {"url": "postgresql://127.0.0.1/shop?password=s3cret"}},
    ],
)
def test_a_credential_in_the_configuration_is_not_exported_to_a_gateway(admin, tmp_path, sections):
    configure(admin.home, **sections)
    refused = admin.remit("export-home", "gateway", str(tmp_path / "gateway"))
    assert (refused.error, "s3cret" in refused.stderr) == ("secret_in_config", False)
    assert not (tmp_path / "gateway").exists()
    assert admin.remit("export-home", "worker", str(tmp_path / "worker")).code == 0


def test_a_sqlite_home_is_not_exported(tmp_path):
    desk = Desk(tmp_path / "admin")
    desk.remit("init")
    assert desk.remit("export-home", "worker", str(tmp_path / "worker")).error == "postgresql_required"


def test_compose_services_run_the_same_commands_as_the_systemd_units():
    services = re.findall(r'command: \[(.*)\]\n +volumes: \["./homes/(\w+):', (DEPLOY / "compose.yaml").read_text())
    assert {role: command.split(", ") for command, role in services} == {role: arguments_of(role) for role in ROLES}


def test_the_documented_settings_serve_every_role_through_haproxy(cluster_packages, postgres_url, tmp_path):
    port = free_port()
    documented = re.search(r"```toml\n(.*?)```", text("docs/guides/several-machines.md"), re.DOTALL)[1]
    sections = tomllib.loads(
        documented.replace("0.0.0.0", "127.0.0.1").replace("remit.example.org", f"localhost:{port}")
    )
    sections["connectors"] = {"enabled": True, "public_url": f"https://localhost:{port}"}
    with deployment(tmp_path, postgres_url, postgres_url, **sections) as cluster:
        cluster.start("gateway-1", "gateway-2", "console", "issuer")
        url, token = cluster.start_load_balancer(port), cluster.token()
        assert cluster.http.get(f"{url}/login").raise_for_status().headers["content-type"].startswith("text/html")
        assert cluster.http.get(f"{url}/.well-known/oauth-authorization-server").json()["issuer"] == url
        command = propose(cluster, [url], token, 1)["command_id"]
        report = Desk(tmp_path / "gateway-1").remit("doctor", "--offline").stdout
        assert all(code in report for code in ("credentials_kept_away", "no_issuer_here", "no_worker_here"))
        assert "token_never_issued" not in report
        assert cluster.terminate("gateway-1") == 0
        assert propose(cluster, [url], token, 1)["command_id"] == command


def test_the_export_and_the_workers_doctor_name_a_servers_folder(admin, tmp_path):
    folder = tmp_path / "notes"
    folder.symlink_to(folder)  # unlike a missing permission, this also stops root
    (admin.home / "intents/notes.toml").write_text(
        f'name = "notes"\ndirectory = "{folder}"\n[systems.notes]\ncommand = ["notes-server"]\n'
        '[tools.save]\nmode = "ask"\ntool = "save"\ndescription = "Save."\ninput_schema = \'{"type": "object"}\'\n'
    )
    configure(admin.home, intent={"notes": {"file": "intents/notes.toml"}})
    warnings = admin.remit("export-home", "worker", str(tmp_path / "worker")).document["warnings"]
    assert [text for text in warnings if str(folder) in text and "`directory`" in text]
    (symptom,) = _check_programs(load_config(tmp_path / "worker"), "notes")
    assert f"{folder}, in which notes runs, cannot be entered" in symptom.detail
