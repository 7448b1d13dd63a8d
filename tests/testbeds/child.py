"""A child process that ends with its parent, even if the parent is killed with SIGKILL."""

import subprocess

from tests.services import wait_until

START_MAX_S = 120
# The subshell blocks on a pipe from the parent. When the pipe closes, it signals the child's own process group.
WATCHED = 'exec 3<&0; (read -r _ <&3; kill -s "$0" 0) & exec "$@" 3<&- </dev/null'


class Child(subprocess.Popen):
    def __init__(self, command, log, *, stop_signal="KILL", **options):
        self.log = log
        with log.open("a") as output:
            super().__init__(
                ["/bin/sh", "-c", WATCHED, stop_signal, *map(str, command)],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
                **options,
            )

    def wait_for(self, ready):
        """Wait until `ready()` is true. Fails with the log if the process exits or takes too long."""
        try:
            wait_until(lambda: self.poll() is not None or ready(), timeout_s=START_MAX_S)
            assert self.poll() is None, f"exit status {self.returncode}"
        except AssertionError as error:
            raise AssertionError(f"{self.log.stem}: {error}\n{self.log.read_text()[-3000:]}") from None

    def stop(self):
        self.stdin.close()
        self.wait(START_MAX_S)
