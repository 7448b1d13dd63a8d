"""Stands in for `systemctl --user` and `journalctl` in the test's process. It really runs the unit's command, once."""

import subprocess

from server.setup.installing import user_service
from tests.system.e2e.world import environment


class UserManager:
    """Set `command` to run another program than the unit's."""

    def __init__(self, home, monkeypatch):
        self.home = home
        self.log = home.parent / "service.log"
        self.process = None
        self.command = None
        self.variables = {"XDG_CONFIG_HOME": str(home.parent / "config")}
        monkeypatch.setenv("XDG_CONFIG_HOME", self.variables["XDG_CONFIG_HOME"])
        monkeypatch.setattr(user_service, "_is_macos", lambda: False)
        monkeypatch.setattr(user_service, "_run_service_manager", self.answer)

    def answer(self, program, *words):
        if program == "journalctl":
            return self.log.read_text().strip()
        if words[1] in ("stop", "restart", "disable"):
            self.close()
        if words[1] == "restart":
            self.start()
        is_running = self.process is not None and self.process.poll() is None
        if "--property=MainPID" in words:
            return str(self.process.pid if is_running else 0)
        if self.process is None:
            return "dead"
        return "running" if is_running else "auto-restart"

    def start(self):
        command = self.command or user_service.service_for(self.home).command()
        with self.log.open("w") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.process = subprocess.Popen(command, env=environment(**self.variables), **streams)

    def close(self):
        if self.process:
            self.process.terminate()
            self.process.wait()
        self.process = None
