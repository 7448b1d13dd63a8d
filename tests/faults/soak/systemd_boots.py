"""What `tests.faults.soak.systemd` does in each boot of its guest, as root. It uses only the standard library."""

import base64
import json
import shlex
import shutil
import socket
import sqlite3
import subprocess
import sys
import time
import tomllib
from contextlib import closing
from pathlib import Path

HOME = Path("/home/person/remit-home")
DATABASE = Path("/srv/shop/shop.db")
PROPOSAL = Path("/root/proposal")
REMIT = "/opt/remit/bin/remit"
WAIT_S = 400


def shell(line, *, user="root", exit_code=0):
    print(f"[{time.monotonic():4.0f} s] {user}$ {line}")
    done = subprocess.run(["runuser", "-l", user, "-c", line], capture_output=True, text=True)
    assert done.returncode == exit_code, f"exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def remit(*words, user="person", exit_code=0):
    line = shlex.join([REMIT, *map(str, words), "--home", str(HOME), "--json"])
    return json.loads(shell(line, user=user, exit_code=exit_code))


def wait_until(condition):
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, shell("journalctl --boot --lines=40")
        time.sleep(5)  # a new process is expensive in this guest


def ready_starts():
    return subprocess.check_output(["journalctl", "--boot", "--output=cat"], text=True).count("Remit is running")


def install_release(name):
    shell(f"/opt/remit/bin/pip install --quiet --no-index --no-deps --force-reinstall /share/{name}/*.whl")


def credit():
    with closing(sqlite3.connect(DATABASE)) as database:
        return database.execute("SELECT credit FROM customer").fetchone()[0]


def token_approval():
    payload = (HOME / "tokens/writer").read_text().split(".")[1]
    return json.loads(base64.urlsafe_b64decode(payload + "=="))["authorization_details"][0]["constraints"]["approval"]


def take_port(home):
    return socket.create_server(("127.0.0.1", tomllib.loads((home / "remit.toml").read_text())["http"]["port"]))


def assert_nothing_runs():
    shell("pgrep --list-full '^remit'", exit_code=1)


def install_the_previous_release():
    shell("python3 -m venv /opt/remit && tar -xf /share/dependencies.tar -C /opt/remit/lib/python3*/site-packages")
    install_release("released")
    shell(f"groupadd remit-shared && install -d -o person -g remit-shared -m 2770 {DATABASE.parent}")
    with closing(sqlite3.connect(DATABASE)) as database:
        database.executescript(
            "CREATE TABLE customer (id INTEGER PRIMARY KEY, credit INTEGER); INSERT INTO customer VALUES (1, 0)"
        )
    shutil.chown(DATABASE, "person")
    DATABASE.chmod(0o660)
    remit("wrap", "shop", "--database", DATABASE, "--yes")
    remit("service", "install", "--no-rules")
    wait_until(ready_starts)
    statement = {"sql": "UPDATE customer SET credit = credit + 25 WHERE id = 1", "rows": 1}
    change = {"arguments": {"title": "Credit", "statements": [statement]}, "wait_seconds": 20}
    PROPOSAL.write_text(remit("call", "propose_shop_sql", json.dumps(change))["command_id"])


def upgrade_with_a_waiting_proposal():
    wait_until(ready_starts)
    install_release("current")
    restarted = remit("service", "restart")
    assert restarted["ready"]
    assert Path(restarted["backup"]).is_file()
    assert token_approval() == "human:1"
    command_id = PROPOSAL.read_text()
    content_hash = remit("approve", command_id, "--show")["content_hash"]
    remit("approve", command_id, "--hash", content_hash, "--operator-key", next(HOME.glob("operators/*.pem")))
    wait_until(credit)

    remit("service", "stop")
    assert_nothing_runs()
    with take_port(HOME):
        assert remit("service", "install", exit_code=1)["error"]["code"] == "address_in_use"
        assert "is in use" in remit("service", "status")["problem"]
    wait_until(lambda: ready_starts() == 3)  # systemd tries again by itself
    assert token_approval() == "human:1"


def remove_and_isolate():
    wait_until(ready_starts)
    assert remit("service", "status")["ready"]
    assert remit("status", PROPOSAL.read_text())["state"] == "SUCCESS"
    assert remit("service", "uninstall")["removed"]
    assert_nothing_runs()
    assert not list(Path("/home/person/.config/systemd").rglob("remit-*"))
    assert remit("service", "install", "--isolated", user="root")["installed"]


def remove_the_isolated_service():
    wait_until(ready_starts)
    isolation = json.loads((HOME / "isolated.json").read_text())
    log = shell(f"journalctl --boot --output=cat --unit {isolation['account']}")
    print(log)
    assert "Ctrl-C" not in log
    assert "`remit " not in log
    remit("service", "stop", user="root")
    assert_nothing_runs()
    with take_port(Path(isolation["home"])):
        assert remit("service", "restart", user="root", exit_code=1)["error"]["code"] == "address_in_use"
    assert remit("service", "restart", user="root")["ready"]
    assert token_approval() == "human:1"
    assert remit("service", "uninstall", user="root")["removed"]


def nothing_is_left():
    assert not remit("service", "status")["installed"]
    assert remit("status", PROPOSAL.read_text())["state"] == "SUCCESS"
    assert credit() == 25
    assert_nothing_runs()
    assert not list(Path("/etc/systemd/system").rglob("remit-*"))
    assert "remit-" not in Path("/etc/passwd").read_text()


BOOTS = (
    install_the_previous_release,
    upgrade_with_a_waiting_proposal,
    remove_and_isolate,
    remove_the_isolated_service,
    nothing_is_left,
)

if __name__ == "__main__":
    if socket.gethostname() != "guest":
        sys.exit(
            "This changes the whole machine. Run `python -m tests.faults.soak.systemd`, which starts it in a guest."
        )
    BOOTS[int(sys.argv[1]) - 1]()
