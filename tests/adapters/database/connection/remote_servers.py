"""Real servers at `ADDRESS`, whose certificate and authentication a test can replace, as an impostor's would differ."""

import datetime
import ipaddress
import shutil
import subprocess
from contextlib import contextmanager

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from pymysql.constants import CLIENT

from adapters.database.connection.client import Database
from adapters.database.settings import Settings
from remit import Unavailable
from server.configuration.loader import load_config
from server.intents.places import validated_places
from server.setup.unprotected_databases import find_unprotected_databases
from tests.testbeds import pgbouncer
from tests.testbeds.mysql_server import private_server
from tests.testbeds.own_network import ADDRESS, require_own_network
from tests.testbeds.postgres_cluster import OWNER, private_postgres

NOTES = "CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'old');"
POOLER_PORT = 6432
_PEM = serialization.Encoding.PEM


class Authority:
    def __init__(self):
        self._key = ec.generate_private_key(ec.SECP256R1())
        self.pem = self._signed("authority", self._key, x509.BasicConstraints(ca=True, path_length=None))

    def issue(self, address=ADDRESS, *, with_chain=True):
        """Return a new key and its certificate, as the text of one file."""
        key = ec.generate_private_key(ec.SECP256R1())
        names = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))])
        private = key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return private + self._signed("server", key, names) + (self.pem if with_chain else b"")

    def like_mariadbs_own(self):
        """Return what MariaDB generates at each start from 11.4 on: a key, and a certificate with a fixed name."""
        private = self._key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return private + self._signed("MariaDB Server", self._key, x509.BasicConstraints(ca=False, path_length=None))

    def make_public(self, folder, monkeypatch):
        (folder / "public.pem").write_bytes(self.pem)
        monkeypatch.setenv("SSL_CERT_FILE", str(folder / "public.pem"))

    def _signed(self, name, key, extension):
        now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
        issuer, subject = (x509.Name.from_rfc4514_string(f"CN={each}") for each in ("authority", name))
        builder = x509.CertificateBuilder(
            issuer, subject, key.public_key(), x509.random_serial_number(), now - day, now + day
        )
        return builder.add_extension(extension, critical=False).sign(self._key, hashes.SHA256()).public_bytes(_PEM)


def _write_private(file, content, owner=None):
    file.write_bytes(content)
    file.chmod(0o600)
    if owner:
        shutil.chown(file, owner)
    return file


@contextmanager
def remote_postgres():
    require_own_network()
    with private_postgres(listen_addresses="*", log_connections="on") as server:
        yield server


def serve_postgres(server, certificate, method="scram-sha-256"):
    """Restart with this certificate, or without TLS. The method `password` asks for the password as text."""
    file = _write_private(server.folder / "server.pem", certificate or b"", OWNER)
    settings = f"ssl = {'on' if certificate else 'off'}\nssl_cert_file = '{file}'\nssl_key_file = '{file}'\n"
    (server.folder / "data/postgresql.auto.conf").write_text(settings)
    access = f"host all all 127.0.0.1/32 trust\nhost all all {ADDRESS}/32 {method}\n"
    (server.folder / "data/pg_hba.conf").write_text(access)
    server.restart()


def password_logins(server):
    """Count the logins with a password that PostgreSQL has logged."""
    log = server.process.log.read_text()
    return log.count("method=password") + log.count("password authentication failed")


@contextmanager
def pooler(server, certificate, method="scram-sha-256"):
    """Run a PgBouncer at `ADDRESS`. The method `plain` asks for the password as text."""
    file = _write_private(server.folder / "pooler.pem", certificate, OWNER)
    _write_private(server.folder / "logins.txt", b'"remit" ""\n', OWNER)
    settings = (
        f"[databases]\n* = host=127.0.0.1 port={server.port} auth_user=remit\n[pgbouncer]\nunix_socket_dir =\n"
        f"listen_addr = {ADDRESS}\nlisten_port = {POOLER_PORT}\nauth_type = {method}\nauth_file = logins.txt\n"
        f"pool_mode = transaction\nlog_connections = 0\nlog_disconnections = 0\nclient_tls_sslmode = allow\n"
        f"client_tls_cert_file = {file}\nclient_tls_key_file = {file}\n"
    )
    command = [pgbouncer.PROGRAM, _write_private(server.folder / "pooler.ini", settings.encode(), OWNER)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, user=OWNER, cwd=server.folder) as process:
        try:
            assert any("process up" in line for line in process.stderr), "PgBouncer did not start"
            yield
        finally:
            process.kill()


@contextmanager
def remote_mysql(product):
    """MySQL starts with the authority and the certificate that it has generated, and MariaDB without TLS."""
    require_own_network()
    with private_server(product, "--bind-address=0.0.0.0") as server:
        yield server


def serve_mysql(server, certificate):
    """Restart with this certificate, or without TLS."""
    file = _write_private(server.folder / "server.pem", certificate or b"")
    tls = [f"--ssl-cert={file}", f"--ssl-key={file}"] if certificate else ["--tls-version="]
    server.crash()
    server.start(*tls)
    with server.connect() as connection:
        assert bool(connection.server_capabilities & CLIENT.SSL) == bool(certificate)


def mysql_logins(server):
    """Count the connections that have logged in with a password."""
    query = "SELECT SUM(total_connections) FROM performance_schema.users WHERE user <> 'root'"
    return server.sql(query)[0][0]


async def read_note(home):
    """Read as a new worker would, with the settings in the home. Return the rows, or the system's condition."""
    client = Database(validated_places(load_config(home), "shop", Settings)["default"].settings)
    try:
        async with client.reading() as session:
            return (await session.run("SELECT body FROM note")).rows
    except Unavailable as error:
        return error.condition
    finally:
        await client.aclose()


def inbox_items(home):
    return list(find_unprotected_databases(load_config(home)))
