"""Every client trusts the same certificates, whatever Python's own defaults are."""

import os
import shutil
import ssl
import subprocess
from contextlib import suppress
from pathlib import Path

import anyio
import certifi
import pytest

from _remit.tls import client_tls_context
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.connecting import Server
from adapters.http.network import NetworkSettings, tls_context
from adapters.notify.mail import SmtpMail
from adapters.upstream.mcp_stdio import _certificate_variables
from server.endpoints.connect.stdio_proxy import _gateway_client
from tests.adapters.raw_server import answering, reply, self_signed, serving


def accepts(client, server, host):
    """Run a handshake in memory, and return whether the client accepts the certificate."""
    to_client = ssl.MemoryBIO()
    to_server = ssl.MemoryBIO()
    near = client.wrap_bio(to_client, to_server, server_hostname=host)
    far = server.wrap_bio(to_server, to_client, server_side=True)
    try:
        for side in (near, far, near, far):
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
        near.do_handshake()
    except ssl.SSLCertVerificationError:
        return False
    return True


@pytest.mark.parametrize(
    ("options", "accepts_other_host"),
    [
        ("ssl-mode=VERIFY_CA", False),
        ("ssl-mode=VERIFY_IDENTITY", False),
        ("ssl-mode=VERIFY_IDENTITY&ssl-ca={}", False),
        ("ssl-mode=VERIFY_CA&ssl-ca={}", True),
        ("ssl-mode=REQUIRED", True),
    ],
)
def test_mysql_checks_the_host_name_of_a_publicly_trusted_certificate(
    tmp_path, monkeypatch, options, accepts_other_host
):
    server, authority = self_signed(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", authority)
    client = Server(parse_address(f"mysql://db/shop?{options.format(authority)}"))._tls_context
    assert accepts(client, server, "localhost")
    assert accepts(client, server, "db") == accepts_other_host


async def test_an_authority_without_key_usage_works_for_mail_and_connect(tmp_path):
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    for options in (
        "-subj /CN=authority -keyout ca.key -out ca.pem",
        "-subj /CN=server -keyout key -out pem -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1",
    ):
        await anyio.run_process(f"{request} {options}".split(), cwd=tmp_path)
    authority = tmp_path / "ca.pem"
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(tmp_path / "pem", tmp_path / "key")
    assert not accepts(ssl.create_default_context(cafile=authority), server, "127.0.0.1")

    mail = SmtpMail("127.0.0.1", 587, "remit@example.test", ca_file=str(authority))
    assert accepts(mail._tls, server, "127.0.0.1")
    assert not accepts(mail._tls, server, "other.test")
    async with (
        serving(answering(reply(200)), server) as gateway,
        _gateway_client(gateway.url, authority, None) as client,
    ):
        assert (await client.get(gateway.url)).status_code == 200


class Trust:
    """A system with an empty trust store, and a server for each source of authorities."""

    def __init__(self, folder):
        self.system_folder = folder / "certs"
        self.system_folder.mkdir()
        self.servers, self.files = {}, {}
        for name in ("certifi", "system", "chosen", "ca_file"):
            (folder / name).mkdir()
            self.servers[name], self.files[name] = self_signed(folder / name)

    def install(self, name, folder):
        """Add an authority under the name by which OpenSSL finds it."""
        command = ["openssl", "x509", "-noout", "-hash", "-in", self.files[name]]
        subject = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
        shutil.copy(self.files[name], folder / f"{subject}.0")

    def accepted_by(self, client):
        return {name for name, server in self.servers.items() if accepts(client, server, "localhost")}

    def accepted_by_wrapped_server(self):
        """The test's authorities have one subject, and a context tries only the first of those. So compare the text."""
        with _certificate_variables(NetworkSettings(ca_file=self.files["ca_file"])) as variables:
            bundle = Path(variables["SSL_CERT_FILE"]).read_text()
        return {name for name, file in self.files.items() if Path(file).read_text().strip() in bundle}


@pytest.fixture
def trust(tmp_path, monkeypatch):
    """OpenSSL's default paths are compiled in, so replace the two functions that use them."""
    trust = Trust(tmp_path)

    def default_paths():
        folder = os.environ.get("SSL_CERT_DIR", str(trust.system_folder))
        file = os.environ.get("SSL_CERT_FILE")
        return ssl.DefaultVerifyPaths(file, folder, "SSL_CERT_FILE", "", "SSL_CERT_DIR", str(trust.system_folder))

    def load_default_paths(context):
        paths = default_paths()
        context.load_verify_locations(capath=paths.capath)
        with suppress(OSError, TypeError):
            context.load_verify_locations(cafile=paths.cafile)

    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    monkeypatch.setattr(ssl, "get_default_verify_paths", default_paths)
    monkeypatch.setattr(ssl.SSLContext, "set_default_verify_paths", load_default_paths)
    monkeypatch.setattr(certifi, "where", lambda: trust.files["certifi"])
    tls_context.cache_clear()
    yield trust
    tls_context.cache_clear()


def test_an_empty_system_store_is_replaced_by_the_public_authorities(trust):
    (trust.system_folder / "README").write_text("No authority is here.")
    assert trust.accepted_by(client_tls_context()) == {"certifi"}
    assert trust.accepted_by_wrapped_server() == {"certifi", "ca_file"}
    assert trust.accepted_by(client_tls_context(ca_file=trust.files["chosen"])) == {"chosen"}


def test_authorities_in_the_systems_folder_count_and_reach_a_wrapped_server(trust):
    trust.install("system", trust.system_folder)
    shutil.copy(trust.files["chosen"], trust.system_folder / "disabled.pem")  # OpenSSL ignores such a name
    (trust.system_folder / "0123abcd.0").symlink_to("removed.pem")
    assert trust.accepted_by(client_tls_context()) == {"system"}
    assert trust.accepted_by_wrapped_server() == {"system", "ca_file"}


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "SSL_CERT_DIR"])
def test_an_empty_store_that_the_operator_chose_stays_empty(trust, variable, tmp_path, monkeypatch):
    monkeypatch.setenv(variable, str(tmp_path / "missing"))
    assert trust.accepted_by(client_tls_context()) == set()
    assert trust.accepted_by_wrapped_server() == {"ca_file"}


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "SSL_CERT_DIR"])
def test_a_wrapped_server_gets_the_chosen_store_without_the_systems_folder(trust, variable, tmp_path, monkeypatch):
    trust.install("system", trust.system_folder)
    trust.install("chosen", tmp_path)
    chosen = {"SSL_CERT_FILE": trust.files["chosen"], "SSL_CERT_DIR": f"{tmp_path}/missing:{tmp_path}"}
    monkeypatch.setenv(variable, chosen[variable])
    assert trust.accepted_by_wrapped_server() == {"chosen", "ca_file"}
