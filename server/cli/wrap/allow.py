"""Offers to allow Remit's tools in a client after a move, so that one write needs only one approval."""

import shlex
from pathlib import Path

from _remit.error_codes import ErrorCode
from server.cli.errors import as_failure, expected_errors
from server.cli.questions import confirm
from server.setup.clients.files import config_file_of
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_settings.search import missing_allowance
from server.setup.wrapping.move_in import add_settings


def offer_allowance(
    file: ClientFile, remit: ClientEntry, home: Path, *, wanted: bool | None, yes: bool
) -> tuple[bool, list[str]]:
    """Return whether the client's files allow the tools of Remit's entry, and notes. `wanted` is the option."""
    try:
        if (setting := missing_allowance(file, remit)) is None:
            return True, []
        question = (
            f"{file.client} asks before each tool call, and Remit again before a write. Allow Remit's tools in "
            f"{setting.file}, so that only Remit asks and reads run without a question?"
        )
        if wanted is False:
            return False, []
        if not wanted and (yes or not confirm(question, default=False)):
            return False, [
                "The client may ask before each call, and Remit asks again for a write. To be asked only by Remit, "
                f"run `remit wrap --from {_origin(file)} --allow-in-client`."
            ]
        add_settings(home, [setting])
    except expected_errors() as error:
        failure = as_failure(error)
        if failure.code == ErrorCode.INTERRUPTED:
            raise
        return False, [f"The client may ask before each call, in addition to Remit. {failure.message} {failure.fix}"]
    return True, [f"Allowed Remit's tools in {setting.file}. `remit unwrap` takes that back."]


def _origin(file: ClientFile) -> str:
    return file.client if file.path == config_file_of(file.client) else shlex.quote(str(file.path))
