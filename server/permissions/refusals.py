"""The refusal of an operator's action. It keeps its cause apart, for a report on several actions."""

from server.exits import CommandFailed, ExitCode


class NothingChanged(CommandFailed):
    """An action was refused before it had any effect. `cause` is a clause without a full stop."""

    def __init__(self, code: str, cause: str, fix: str = "", exit_code: ExitCode = ExitCode.FAILED) -> None:
        super().__init__(code, f"Nothing was changed: {cause}.", fix, exit_code)
        self.cause = cause


def cause_of(error: CommandFailed) -> str:
    """Say why one of several actions failed. The others may have changed something."""
    return f"{error.cause}." if isinstance(error, NothingChanged) else error.message
