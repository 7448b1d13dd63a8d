"""Shows the progress of a long operation on stderr, if that is a terminal."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager


@contextmanager
def progress_bar(description: str, *, hidden: bool = False) -> Iterator[Callable[[int, int | None], None]]:
    """Show a bar while the block runs, and yield `report(done, total)`. The bar pulses until a total is reported."""
    if hidden or not sys.stderr.isatty():
        yield lambda done, total: None
        return
    from rich.console import Console
    from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

    columns = (TextColumn("{task.description}", markup=False), BarColumn(), "{task.fields[count]}", TimeElapsedColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True, redirect_stdout=False) as bar:
        task = bar.add_task(description, total=None, count="")

        def report(done: int, total: int | None) -> None:
            bar.update(task, completed=done, total=total, count=f"{done:,} of {total:,}" if total else f"{done:,}")

        yield report
