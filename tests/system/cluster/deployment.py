"""A deployment on loopback. Each process has its own exported home and runs the command of its systemd unit."""

import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest import mock

import httpx
import psycopg
import tomlkit

from tests.support.desk import Desk
from tests.support.services import SYSTEM_PATH, free_port, wait_until
from tests.system.e2e.world import Home, environment
from tests.testbeds.child import Child

DEPLOY = Path(__file__).parents[3] / "deploy"
HAPROXY = shutil.which("haproxy", path=SYSTEM_PATH)
WAIT_MAX_S = 240
SECTIONS = {"gateway": "http", "console": "console", "issuer": "token_endpoint"}


@contextmanager
def deployment(folder, journal_url, business_url, **sections):
    """Yield a deployment in which only the sandbox runs. `sections` are merged into the generated remit.toml."""
    with mock.patch.dict(os.environ, environment(), clear=True), ExitStack() as cleanup:  # without the user's REMIT_*
        yield Deployment(cleanup, folder, journal_url, business_url, sections)


def arguments_of(role):
    files = [DEPLOY / "systemd/remit@.service", *DEPLOY.glob(f"systemd/remit@{role}.service.d/*")]
    commands = re.findall(r"^ExecStart=/opt/remit/bin/remit (.+)", "".join(map(Path.read_text, files)), re.MULTILINE)
    return commands[-1].replace("%i", role).split()


def configure(home, **sections):
    settings = tomlkit.parse((home / "remit.toml").read_text())
    for name, values in sections.items():
        settings.setdefault(name, {})
        settings[name].update(values)
    (home / "remit.toml").write_text(tomlkit.dumps(settings))


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Deployment:
    def __init__(self, cleanup, folder, journal_url, business_url, sections):
        self.cleanup, self.folder, self.journal_url, self.business_url = cleanup, folder, journal_url, business_url
        self.home = folder / "admin"
        self.processes, self.ports, self.variables = {}, {}, {}
        self._connection, self.retries = None, 0
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.http = cleanup.enter_context(httpx.Client(verify=self.tls, timeout=90, trust_env=False))
        os.environ["REMIT_DATABASE_URL"] = journal_url
        self.remit("init", "--operator", "olivia")
        business = {"url": business_url}
        configure(self.home, sandbox={"start": False}, publications=business, monitoring=business, **sections)
        self.remit("migrate")
        sandbox = self.run("sandbox", [sys.executable, "-m", "remit", "sandbox", "--home", self.home])
        sandbox.wait_for((self.home / "sandbox/state.ports.json").exists)
        self.sandbox = Home(self.home).sandbox

    def remit(self, *words):
        """Run an operator command on the administrator's home and return its JSON."""
        done = Desk(self.home).remit(*map(str, words))
        assert done.code == 0, done.stdout + done.stderr
        return done.document

    def token(self, agent="writer", *, uses=500, open_commands=500):
        file = self.home / "tokens" / agent
        self.remit("token", "issue", "--agent", agent, "--uses", uses, "--open", open_commands, "--out", file)
        return file.read_text().strip()

    def run(self, name, command, **variables):
        env = os.environ | {key: str(value) for key, value in variables.items()}
        child = self.processes[name] = Child(command, self.folder / f"{name}.log", env=env)
        self.cleanup.callback(child.stop)
        return child

    def start(self, *names):
        """Start or restart processes named ROLE or ROLE-NUMBER, and wait until they are up."""
        starts = {name: self._starts(name) for name in names}
        for name in names:
            role, home = name.partition("-")[0], self.folder / name
            if not home.exists():
                self.remit("export-home", role, home)
                if role in SECTIONS:  # on a host of its own, it would keep the configured port
                    self.ports[name] = free_port()
                    configure(home, **{SECTIONS[role]: {"port": self.ports[name]}})
            command = [sys.executable, "-m", "remit", *arguments_of(role)]
            self.run(name, command, REMIT_HOME=home, **self.variables.get(name, {}))
        for name in names:
            self.processes[name].wait_for(lambda name=name: self._starts(name) > starts[name])

    def _starts(self, name):
        log = self.folder / f"{name}.log"
        return len(re.findall("worker is up|listening at", log.read_text())) if log.exists() else 0

    def kill(self, name):
        self.processes.pop(name).stop()

    def terminate(self, name):
        """Send SIGTERM and return the exit status."""
        process = self.processes.pop(name)
        process.terminate()
        return process.wait(WAIT_MAX_S)

    def gateway_urls(self):
        return [f"http://127.0.0.1:{port}" for name, port in self.ports.items() if name.startswith("gateway")]

    def start_load_balancer(self, port):
        """Run deploy/haproxy.cfg unchanged, with the certificate from deploy/prepare.sh, and return its URL."""
        subprocess.run([shutil.copy(DEPLOY / "prepare.sh", self.folder), "localhost"], check=True, capture_output=True)
        certificate = self.folder / "tls/remit.pem"
        self.tls.load_verify_locations(certificate)
        ports = {"console": free_port(), "issuer": free_port(), **self.ports, "bind": port}
        addresses = {f"REMIT_{name.upper().replace('-', '_')}": f"127.0.0.1:{at}" for name, at in ports.items()}
        command = [HAPROXY, "-f", DEPLOY / "haproxy.cfg"]
        haproxy = self.run("haproxy", command, REMIT_HOST="localhost", REMIT_CERTIFICATE=certificate, **addresses)
        haproxy.wait_for(lambda: is_listening(port))
        return f"https://localhost:{port}"

    def sql(self, query, *parameters):
        """Query the journal, reconnecting once if the server was restarted."""
        if self._connection is not None:
            try:
                return self._connection.execute(query, parameters).fetchall()
            except psycopg.OperationalError:
                pass
        self._connection = psycopg.connect(self.journal_url, autocommit=True)
        self.cleanup.callback(self._connection.close)
        return self._connection.execute(query, parameters).fetchall()

    def states(self):
        return dict(self.sql("SELECT command_id, state FROM commands WHERE parent_id IS NULL"))

    def wait_for(self, what, condition):
        """Return the first true result of `condition()`. Fails at once if a process exits by itself."""
        result = None

        def holds():
            nonlocal result
            for name, process in self.processes.items():
                assert process.poll() is None, f"{name} exited:\n{process.log.read_text()[-3000:]}"
            result = condition()
            return result

        try:
            wait_until(holds, timeout_s=WAIT_MAX_S)
        except AssertionError as error:
            steps = self.sql(
                "SELECT object_id, command_type, state, error_code, blockers, lease_owner FROM commands"
                " WHERE state NOT IN ('SUCCESS', 'AUTHORIZED') ORDER BY root_id LIMIT 20"
            )
            raise AssertionError(f"Waiting for {what}: {error}. Logs: {self.folder}. Unfinished: {steps}") from None
        return result
