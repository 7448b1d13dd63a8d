"""Reads a crontab line as cron does."""

import re


def cron_command(line):
    """Return what the shell gets. A bare % ends it, and Debian's cron also unescapes a backslash."""
    command = line.split(" ", 5)[5]
    return re.sub(r"\\([%\\])|(\\.)|%.*", lambda found: found[1] or found[2] or "", command)
