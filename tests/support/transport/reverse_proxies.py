"""Runs nginx and HAProxy with the configurations that the manual prints."""

import contextlib
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from tests.adapters.raw_server import self_signed
from tests.repo.tree import text
from tests.support.availability import require_service
from tests.support.services import SYSTEM_PATH
from tests.system.e2e.world import COMMAND_MAX_S


def guide_from(heading: str) -> str:
    """The guide to several machines, from that heading on."""
    guide = text("docs/guides/several-machines.md")
    return guide[guide.index(f"# {heading}\n") :]


def shown(language: str, first: str) -> str:
    """The one block of that language about remote access that begins so."""
    guide = guide_from("Allow remote access without a shared server")
    blocks: list[str] = re.findall(rf"^```{language}\n(.*?)^```", guide, re.MULTILINE | re.DOTALL)
    [found] = [block for block in blocks if block.startswith(first)]
    return found


@contextlib.contextmanager
def running_nginx(nginx: str, folder: Path, server: str, port: int) -> Iterator[int]:
    """Run a documented server block on loopback, with the certificate in `folder`."""
    server = server.replace("listen 443", f"listen 127.0.0.1:{port}")
    server = re.sub(r"/etc/ssl/remit\.(pem|key)", str(folder / "server.pem"), server)
    server = server.replace("remit.example.org", "localhost")
    places = "".join(
        f"{kind}_temp_path {folder}/{kind};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    config = folder / "nginx.conf"
    config.write_text(
        f"daemon off; pid {folder}/pid; error_log {folder}/error.log;\nevents {{}}\n"
        f"http {{\naccess_log off;\n{places}{server}}}\n"
    )
    process = subprocess.Popen([nginx, "-c", str(config), "-p", str(folder)], stderr=subprocess.DEVNULL)
    try:
        deadline_s = time.monotonic() + COMMAND_MAX_S
        while time.monotonic() < deadline_s:
            with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", port), timeout=60):
                break
        yield port
    finally:
        process.terminate()
        process.wait(timeout=COMMAND_MAX_S)


@contextlib.contextmanager
def documented_proxy(folder, listener, ports, heading="Several consoles"):
    haproxy = shutil.which("haproxy", path=SYSTEM_PATH)
    require_service("haproxy", haproxy)
    self_signed(folder)
    config = re.search(r"```haproxy\n(.*?)```", guide_from(heading), re.DOTALL)[1]
    config = config.replace(":443", f"fd@{listener.fileno()}").replace("/etc/ssl/console.pem", f"{folder}/server.pem")
    config = re.sub(r"(server \w+) \S+:8767", lambda found: f"{found[1]} 127.0.0.1:{ports.pop(0)}", config)
    (folder / "haproxy.cfg").write_text(f"global\n    maxconn 100\n{config}")
    with subprocess.Popen([haproxy, "-f", folder / "haproxy.cfg"], pass_fds=[listener.fileno()]) as process:
        try:
            yield
        finally:
            process.kill()
