"""The options of `remit approve` that sign rules along with the approval."""

import shlex
from dataclasses import dataclass

from _remit.error_codes import ErrorCode
from server.exits import CommandFailed, ExitCode


@dataclass(frozen=True, kw_only=True)
class Allowing:
    """The values of --allow-similar, --allow-hour and --under."""

    similar: bool = False
    hour: bool = False
    under: str | None = None

    def check(self, command: str | None) -> None:
        """Raise CommandFailed unless they fit together, and have the one command that they need."""
        if self.similar and self.hour:
            fix = "Use --allow-hour for all tools that a rule can confine, or --allow-similar for this one."
            raise CommandFailed(ErrorCode.USAGE, "Choose either --allow-similar or --allow-hour.", fix, ExitCode.USAGE)
        if self.under is not None and not self.hour:
            fix = "Run `remit approve COMMAND --allow-hour --under FOLDER`."
            raise CommandFailed(ErrorCode.USAGE, "--under needs --allow-hour.", fix, ExitCode.USAGE)
        if command is None and self.flags():
            option = self.flags()[0]
            fix = f"Run `remit approve COMMAND {option}`."
            raise CommandFailed(ErrorCode.USAGE, f"{option} needs one command ID.", fix, ExitCode.USAGE)

    def flags(self) -> list[str]:
        """Return them as a shell needs them."""
        flags = []
        if self.similar:
            flags.append("--allow-similar")
        if self.hour:
            flags.append("--allow-hour")
        if self.under is not None:
            flags.append(f"--under {shlex.quote(self.under)}")
        return flags
