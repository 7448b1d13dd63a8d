"""What `remit up` records and advises in a home that has a service."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from server.cli.errors import as_failure, expected_errors
from server.cli.options import with_home
from server.configuration.isolation import isolated_home


@contextmanager
def recording_failure(home: Path | None) -> Iterator[None]:
    """Keep the error that ends `remit up`, for `remit service` to show. A service always names its home."""
    try:
        yield
    except expected_errors() as error:
        from server.cli.run.up_servers import is_up_running
        from server.setup.installing.service_state import record_failure

        with suppress(OSError):
            if home is not None and not is_up_running(home):  # otherwise the record belongs to the one that runs
                record_failure(home, as_failure(error))
        raise


def writes_service_log(home: Path) -> bool:
    """Whether this process's output goes to a service's log, where nobody can press Ctrl-C."""
    from server.setup.installing.service_state import has_service

    return not sys.stdout.isatty() and has_service(home)


def stop_advice(home: Path) -> str:
    """Say how to stop this process."""
    if writes_service_log(home):
        return with_home("To stop it, run `remit service stop`.", home)
    return "Press Ctrl-C to stop it."


def new_options_advice(home: Path) -> str:
    """Say how to give the running `remit up` other options."""
    from server.setup.installing.service_state import has_service

    if isolated_home(home):
        step = with_home("pass them to `remit service install --isolated`", home)
    elif has_service(home):
        step = "pass them to `remit service install`"
    else:
        step = "stop it with Ctrl-C in its terminal, then start it with them"
    return f"New options, such as --allow-rules, need a restart: {step}."
