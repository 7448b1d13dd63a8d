"""Compares the page of a write that selects its objects with the objects that it reached."""

from tests.simulation.servers.jobs import Event


def unshown_objects(trial):
    write = trial.write
    if not write.is_guarded or _admits_doubt(trial):
        return
    for uid in write.changed_objects:
        if not write.page.shows(write.before[uid]["name"]):
            yield "the write reached an object that its page did not show"


def lost_edits_of_selection(trial):
    write = trial.write
    if write.is_guarded and write.event is Event.EDIT and write.changed_objects and not _admits_doubt(trial):
        yield "an edit of a selected object did not stop the call"


def lacks_of_selection(trial):
    """A read that returns more than the write reaches can only stop at any change in it."""
    write = trial.write
    selection = trial.server.selection
    if write.page is None:
        yield "the proposal never reached an approver"
        return
    if not write.page.is_guarded:
        yield "a chosen pair does not guard"
    sets_no_such_value = selection.deletes or selection.kind in ("ids", "filter")
    if selection.is_searchable and sets_no_such_value and not write.page.shows(write.at_page[trial.uid]["name"]):
        yield "the page lacks a selected object although the search takes the selector"
    may_stop = write.event in (Event.EDIT, Event.NEW_MATCH) or write.is_stopped_by_unsteady_text(trial.server)
    if write.event is Event.UNSELECTED_EDIT:
        may_stop = may_stop or not selection.is_searchable or _admits_doubt(trial)
    if not write.writes and not may_stop:
        yield "a false stop"


def _admits_doubt(trial):
    return trial.write.page.doubts_reach(trial.server.selection.selector)
