"""Compares the diff that a finished command shows with what changed in the server's store."""

from tests.simulation.servers.habits import Habit
from tests.simulation.servers.jobs import Event
from tests.simulation.servers.page import CONTINUED, joined_lines, words_in
from tests.simulation.servers.store import WRITABLE


def untrue_observations(trial):
    for call in filter(None, (trial.write, trial.undo)):
        if call.observed_diff is None:
            if _must_be_observed(trial, call):
                yield "a finished write has no observed diff"
        elif not call.writes:
            yield "a call that was not sent has an observed diff"
        elif call.event is not Event.RENUMBERING:
            yield from _differences_from_store(trial, call)


def _must_be_observed(trial, call):
    """After a deletion, a list may not say whether the object is gone."""
    is_readable = not (trial.job.is_deletion and trial.server.has(Habit.PAGED))
    before = _readable_words(trial, call.before.get(trial.uid))
    after = _readable_words(trial, call.after.get(trial.uid))
    is_seen = before != after and not call.is_stored_unseen
    return call.has_succeeded and call.is_guarded and is_readable and is_seen


def _differences_from_store(trial, call):
    before = _readable_words(trial, call.before.get(trial.uid))
    after = before if call.is_stored_unseen else _readable_words(trial, call.after.get(trial.uid))
    removed = _words_on_lines(call.observed_diff, "-")
    added = _words_on_lines(call.observed_diff, "+")
    if trial.job.option and trial.server.has(Habit.RENUMBERS):  # the object stays, but has left its address
        return
    if not (before - after <= removed and after - before <= added):
        yield "the observed diff lacks a change that the read showed"
    if (removed - added) & after or (added - removed) & before:
        yield "the observed diff has a change that did not happen"


def _readable_words(trial, values):
    """Many dates have the same year, so they are left out."""
    if values is None or trial.is_beyond_shown_list:
        return set()
    roles = ["map"] if trial.job.action == "set_map" else set(WRITABLE) - {"date"}
    return set(words_in([str(trial.server.visible(role, values[role])).split() for role in roles]))


def _words_on_lines(diff, sign):
    """A long line is broken into rows, of which only some may have the sign."""
    lines = []
    for row in diff.splitlines():
        if not row.startswith((sign, " ")):
            continue
        if lines and row[1:].startswith(CONTINUED):
            lines[-1].append(row)
        else:
            lines.append([row])
    changed = [joined_lines("\n".join(rows)) for rows in lines if any(row.startswith(sign) for row in rows)]
    return set(words_in(" ".join(changed)))
