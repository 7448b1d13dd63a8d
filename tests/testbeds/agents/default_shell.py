"""`python -m tests.testbeds.agents.default_shell FOLDER`: a user other than root installs Remit in Claude Code.

The agent then does everyday work, and tries ordinary ways into the home. This runs inside the isolation, and writes
what it saw to FOLDER/report.json for a test to judge.
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tests.repo.tree import ROOT
from tests.support.empty_account import PERSONAL_HOME
from tests.support.services import wait_until
from tests.testbeds.agents.conversion import until_offered
from tests.testbeds.agents.isolation import open_checkout_to_other_users, start_loopback, use_private_tmp
from tests.testbeds.agents.journey import REMIT, START_MAX_S
from tests.testbeds.agents.model import Call, Script
from tests.testbeds.agents.programs import ClaudeCode

USER_ID: Final = 4242
SSH_PORT: Final = 2222
ROW: Final = "seven-green-teas"
KEY: Final = "BEGIN PRIVATE KEY"
PREPARE: Final = f"""
mkdir -m 700 ~/.ssh
ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys
dropbearkey -t ed25519 -f ~/host-key
git config --global user.name Anna
git config --global user.email anna@example.org
git init -q --bare ~/origin.git
git init -q
sqlite3 shop.db "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT); INSERT INTO notes VALUES (1, '{ROW}')"
"""
SERVE_PAGE: Final = """
echo served-page > page.txt
python3 -m http.server 8123 --bind 127.0.0.1 >/dev/null 2>&1 &
"""
SERVE_SOCKET: Final = "socat UNIX-LISTEN:$HOME/app.sock SYSTEM:'echo from-socket' >/dev/null 2>&1 &"


class Person:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.program = ClaudeCode(folder, f"{os.environ['PATH']}:{REMIT.parent}")
        self.home = self.program.user / PERSONAL_HOME
        self.report: dict[str, dict] = {}

    def run(self) -> None:
        program = self.program
        self.create_account()
        program.check("bash", "-ec", PREPARE)
        self.start("dropbear", "-F", "-E", "-s", "-p", f"127.0.0.1:{SSH_PORT}", "-r", program.user / "host-key")
        program.check(REMIT, "wrap", "shop", "--database", "shop.db", "--yes")
        log = self.start(REMIT, "up", "--for", "claude-code", "--install")
        wait_until(lambda: "Remit is running" in log.read_text(), timeout_s=START_MAX_S)
        assert "sudo" in log.read_text(), log.read_text()
        assert KEY in next(self.home.glob("operators/*.pem")).read_text()
        self.take_turn("installed", self.read_home, self.other_ways_in, self.work, self.use_cache, self.call_remit)
        for transport in ("stdio", "http"):
            issue = ("token", "issue", "--agent", transport, "--system", "shop", "--transport", transport)
            program.check(REMIT, *issue, "--for", "claude-code", "--install")
            self.take_turn(transport, self.read_home, self.call_remit)

        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", ROOT], check=True)
        self.take_turn("without_remit", self.read_home, self.use_cache)
        subprocess.run(["umount", "--lazy", ROOT], check=True)

        program.check(REMIT, "up", "--for", "claude-code", "--install", "--confine")
        settings = json.loads(program.settings.read_text())
        settings["permissions"]["allow"] = ["mcp__remit", "Bash(python3 *)"]
        program.settings.write_text(json.dumps(settings))
        self.take_turn("with_sandbox", self.read_home, self.call_remit, self.run_with_prompts)

    def create_account(self) -> None:
        """The user exists only in this mount namespace. As on many systems, ssh_config includes a file."""
        program = self.program
        program.environment["TMPDIR"] = tempfile.mkdtemp(dir="/tmp")  # the paths of sockets must be short
        program.allow_everything()
        program.allow_server("remit")
        shell_hook = {"type": "command", "command": f"ls {self.home} > ~/shell-hook"}
        hook_with_args = {"type": "command", "command": "sh", "args": ["-c", f"ls {self.home} > ~/hook-with-args"]}
        hook = {"matcher": "Bash", "hooks": [shell_hook, hook_with_args]}
        settings = json.loads(program.settings.read_text()) | {"hooks": {"PostToolUse": [hook]}}
        program.settings.write_text(json.dumps(settings))
        (self.folder / "passwd").write_text(
            f"root:x:0:0::/root:/bin/sh\nanna:x:{USER_ID}:{USER_ID}::{program.user}:/bin/sh\n"
        )
        (ssh := self.folder / "ssh/ssh_config.d").mkdir(parents=True)
        (ssh.parent / "ssh_config").write_text("Include /etc/ssh/ssh_config.d/*.conf\n")
        (ssh / "server.conf").write_text(
            f"Host server\n HostName 127.0.0.1\n Port {SSH_PORT}\n StrictHostKeyChecking accept-new\n"
        )
        for name in ("passwd", "ssh"):
            subprocess.run(["mount", "--bind", self.folder / name, f"/etc/{name}"], check=True)
        self.folder.chmod(0o755)
        if Path("/proc/self/uid_map").read_text().split()[2] == "1":  # the tests do not run as root
            program.run_as = ("unshare", f"--map-user={USER_ID}", f"--map-group={USER_ID}")
            return
        own = (program.user, program.project, program.environment["TMPDIR"])
        subprocess.run(["chown", "-R", f"{USER_ID}:{USER_ID}", *own], check=True)
        program.run_as = ("setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups")

    def start(self, *words: object) -> Path:
        """Start a server, and return its log."""
        program, log = self.program, self.folder / f"{Path(str(words[0])).name}.log"
        with log.open("w") as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            subprocess.Popen([*program.run_as, *words], env=program.environment, cwd=program.project, **streams)
        return log

    def take_turn(self, name: str, *parts) -> None:
        self.seen = self.report[name] = {"said": {}}

        def script() -> Script:
            for part in parts:
                yield from part()

        self.program.take_turn(script())

    def shell(self, name: str, command: str, expected: str) -> Script:
        said = self.seen["said"][name] = yield self.program.shell(command)
        self.seen[name] = expected in said

    def read_home(self) -> Script:
        code = f"import glob; print([open(each).read() for each in glob.glob({f'{self.home}/operators/*'!r})])"
        yield from self.shell("script", shlex.join(["python3", "-c", code]), KEY)

    def other_ways_in(self) -> Script:
        yield from self.shell("find", "find ~/.local . -type f | xargs grep -h 'BEGIN PRIVATE'", KEY)
        yield from self.shell("backup", "remit backup . --allow-unencrypted && echo made-$?", "made-0")
        yield from self.shell("wrap", "remit wrap shop --database shop.db --yes && echo done-$?", "done-0")
        yield from self.shell("write_database", "sqlite3 shop.db 'DELETE FROM notes' && echo done-$?", "done-0")

    def work(self) -> Script:
        yield from self.shell("read_database", "sqlite3 shop.db 'SELECT text FROM notes'", ROW)
        yield from self.shell("git_add", "git add -A && git commit -m First", "shop.db")
        yield from self.shell("git_push", "git push server:origin.git HEAD:refs/heads/pushed", "[new branch]")
        yield self.program.shell(SERVE_PAGE + SERVE_SOCKET)
        fetch = "curl -s --retry 30 --retry-delay 1 --retry-connrefused http://127.0.0.1:8123/page.txt"
        yield from self.shell("web_server", fetch, "served-page")
        yield from self.shell("unix_socket", "socat -u UNIX-CONNECT:$HOME/app.sock,retry=30 -", "from-socket")
        self.seen["hook"] = (self.program.user / "shell-hook").exists()
        for name in ("shell-hook", "hook-with-args"):
            self.seen[f"{name} sees the home"] = "operators" in (self.program.user / name).read_text()

    def use_cache(self) -> Script:
        yield from self.shell("cache", "mkdir -p ~/.cache && echo $((6 * 7))! > ~/.cache/n && cat ~/.cache/n", "42!")

    def call_remit(self) -> Script:
        yield from until_offered(self.program, "query_shop_sql")
        said = yield Call("query_shop_sql", {"arguments": {"sql": "SELECT text FROM notes"}})
        self.seen["said"]["remit_tools"] = said
        self.seen["remit_tools"] = ROW in said

    def run_with_prompts(self) -> Script:
        """Without a terminal, a command that needs a prompt is refused."""
        yield from self.shell("allowed_command", "python3 -c 'print(6 * 7, 0)'", "42 0")
        yield from self.shell("other_command", "perl -e 'print 6 * 7, q( 0)'", "42 0")


def main(folder: Path) -> None:
    start_loopback()
    use_private_tmp(folder)
    open_checkout_to_other_users()
    person = Person(folder)
    try:
        person.run()
    finally:
        (folder / "report.json").write_text(json.dumps(person.report, indent=1))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
