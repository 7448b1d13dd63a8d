"""Reads what a migration says about the upgrade notes."""

import re
import shlex

from server.setup.installing.upgrade_notes.announcement import LOG_NAME


def announced_releases(home, printed):
    """Return the `--from` of each printed command, after checking that the home's log has the same commands."""
    command = rf"`remit upgrade --check --from (\S+) --home {re.escape(shlex.quote(str(home)))}`"
    log = home / LOG_NAME
    releases = re.findall(command, printed)
    assert re.findall(command, log.read_text() if log.exists() else "") == releases
    return releases
