"""Runs a release's command line with batches of a fixed size, and lets a test act during a command's second batch.

If the folder in `PAUSES` has a file named after the command, it is renamed to `reached`, and the batch waits until that
file is deleted.
"""

import asyncio
import os
import sys
import time
from pathlib import Path

from adapters._database.batches import pacing
from adapters._database.batches.job import Job

from server.cli.main import run

_apply = Job.apply


def pause_if_requested(command_id):
    request = Path(os.environ["PAUSES"], command_id)
    if request.exists():
        reached = request.rename(request.with_name("reached"))
        while reached.exists():
            time.sleep(0.02)


async def apply_after_pause(job):
    if job.call.progress and job.call.progress.done:
        await asyncio.to_thread(pause_if_requested, job.call.command_id)
    return await _apply(job)


if __name__ == "__main__":
    pacing.ROWS_MAX = pacing.FIRST_ROWS
    pacing.TARGET_S = 30
    pacing.LIMIT_S = 30
    Job.apply = apply_after_pause
    sys.exit(run(sys.argv[1:]))
