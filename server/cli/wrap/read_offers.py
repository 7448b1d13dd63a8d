"""Describes a read that setup offers for a group of writes, with what follows from choosing it."""

from collections.abc import Iterator, Sequence

from server.setup.wrapping.pairing.fitting import Fit
from server.setup.wrapping.source import name_list


def call_text(fits: Sequence[Fit]) -> str:
    """Return, for example, `get_task(id=task_id, project)`. All `fits` have the same read."""
    sources: dict[str, set[str]] = {}
    for fit in fits:
        for wanted, source in fit.sources:
            sources.setdefault(wanted.path[-1], set()).add(source.path[-1])
    passed = [name if given == {name} else f"{name}={' or '.join(sorted(given))}" for name, given in sources.items()]
    passed += [f"{name}=?" for name in _missing(fits)]
    return f"{fits[0].read.name}({', '.join(passed)})"


def consequences(fits: Sequence[Fit], number: int) -> Iterator[str]:
    """Yield a sentence for each thing that the operator should know before typing `number`."""
    if missing := _missing(fits):
        values = ", ".join(f'{name}="TEXT"' for name in missing)
        yield (
            f"It needs {name_list(missing)}, which the write does not have. To give it a fixed value, type "
            f"{number}({values}). It then shows and guards nothing outside of that."
        )
    if lacked := list(dict.fromkeys(each.path[-1] for fit in fits for each in fit.lacked_selectors)):
        writes = [fit.write.name for fit in fits if fit.lacked_selectors]
        whose = f"the write's {name_list(lacked)}"
        if len(writes) < len(fits):
            whose = f"the {name_list(lacked)} of {name_list(writes)}"
        yield (
            f"It is not given {whose}. If a call uses that, its page says that it may not show what the write reaches."
        )
    if any(fit.may_show_more for fit in fits):
        yield "It may return more than the write changes, and an edit of any of that stops the write."
    omitted = [each.path[-1] for each in fits[0].omitted if all(each in fit.omitted for fit in fits)]
    if optional := [name for name in omitted if name not in missing]:
        yield f"It runs with its defaults for {name_list(optional, 8)}. To set one, type {number}({optional[0]}=VALUE)."


def _missing(fits: Sequence[Fit]) -> list[str]:
    return list(dict.fromkeys(name for fit in fits for name in fit.missing))
