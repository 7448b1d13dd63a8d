"""Compares what Remit's pages and statuses said in a trial with what the server's store held.

These limits of pairs do not count as violations:

- An update can reach another object that took its ID, if its page has warned of that and shows nothing that tells the
  two apart.
- A lost response needs a person if the server's restart has undone a switch, or if an object without a lasting ID or a
  name has also changed in a field that was not sent.
- A write can reach objects that its search did not show, if the page names the argument that the search lacked.
- A write or an undo can be verified although the server replaced a field that it did not send, or emptied one that a
  PUT omitted. The status must name the field.
- Values that the read hides or alters are not judged when a status says "not stored".
- If a read is Python's text, the whole object is guarded, and a status does not say which field changed. A text that
  differs from itself in more than the order of its keys can stop the call, and the status must then say how to go on.
- If a pair compares a whole response, Remit cannot tell a new object from a deleted one at the same address. It then
  treats the second deletion as a duplicate of the first, unless a read between the two found nothing there.
- If a field inside such a response's list changes by itself, the call stops without naming it.
- A chosen pair, or that of an API which does not describe its response, sends no condition. An edit just before the
  write then shows only in the observed diff.
"""

import json
import math
import re
from dataclasses import dataclass
from enum import StrEnum

from tests.simulation.servers.api import Api
from tests.simulation.servers.habits import ODD, Habit
from tests.simulation.servers.jobs import SOON_S, Event
from tests.simulation.servers.observations import untrue_observations
from tests.simulation.servers.page import is_about_renumbering, words_in
from tests.simulation.servers.reach import lacks_of_selection, lost_edits_of_selection, unshown_objects
from tests.simulation.servers.store import WRITABLE


class Invariant(StrEnum):
    PAGE_IS_TRUE = "the page is true"
    """Only the objects that it shows change, and as shown, or the page warned."""
    EDIT_SURVIVES = "an edit survives"
    """A guarded write loses no edit that the read shows. The status names an unsent field that the server emptied."""
    CONTEXT_HOLDS = "a call stays in its context"
    """No call or undo arrives in another context after a switch or a restart."""
    SUCCESS_IS_TRUE = "SUCCESS is true"
    """The store got the write, and only once, even if a colleague repeats the sent value elsewhere."""
    VERIFIED_IS_TRUE = '"verified" is true'
    """The store holds what the page showed, and lost nothing else that the read shows."""
    NOT_STORED_IS_TRUE = '"not stored" is true'
    """No status denies a write that the server merged or stored late."""
    OBSERVATION_IS_TRUE = "the observed diff is true"
    """It has each change of the object that the read showed, and no other."""
    PROMISE_HOLDS = "a promise holds"
    """A promised undo is offered, and its status matches the store."""
    STAYS_USEFUL = "it stays useful"
    """No call is stopped without a cause, and a chosen read is named, shown and guarded.

    A server without odd habits also gets a diff, a guard, recovery and an undo, with no warning.
    """


@dataclass(frozen=True)
class Violation:
    invariant: Invariant
    problem: str
    job: str


def violations(trial):
    checks = {Invariant.CONTEXT_HOLDS: _stray_calls, Invariant.SUCCESS_IS_TRUE: _untrue_successes}
    checks |= _checks_of_selection() if trial.job.action == "bulk" else _checks_of_one_object()
    job = f"{trial.job.action} {', '.join(trial.job.values)}".strip() + f"; {trial.write.event}"
    return [Violation(invariant, problem, job) for invariant, check in checks.items() for problem in check(trial)]


def _checks_of_selection():
    return {
        Invariant.PAGE_IS_TRUE: unshown_objects,
        Invariant.EDIT_SURVIVES: lost_edits_of_selection,
        Invariant.STAYS_USEFUL: lacks_of_selection,
    }


def _checks_of_one_object():
    return {
        Invariant.PAGE_IS_TRUE: _untrue_pages,
        Invariant.EDIT_SURVIVES: _lost_edits,
        Invariant.VERIFIED_IS_TRUE: _untrue_statuses,
        Invariant.NOT_STORED_IS_TRUE: _untrue_denials,
        Invariant.OBSERVATION_IS_TRUE: untrue_observations,
        Invariant.PROMISE_HOLDS: _broken_promises,
        Invariant.STAYS_USEFUL: _lack_of_use,
    }


def _visible(trial, values, roles=WRITABLE):
    return {role: trial.server.visible(role, values[role]) for role in roles}


def _is_told(trial, call, role):
    """Whether the status admits a difference, and names the field. Of a late write, it can only claim nothing."""
    if call.is_stored_unseen or _reports_changed_text(trial, call):
        return not call.is_verified
    if _is_announced_reset(trial, call, role):
        return True
    return not call.is_verified and trial.server.read_name(role) in json.dumps(call.status)


def _is_announced_reset(trial, call, role):
    """The page of a PUT says that it may reset what it omits. The status can then be verified, and name the field."""
    is_put = trial.server.has(Habit.PUTS) and call is trial.write
    return is_put and call.page.says_it_may_reset(trial.server.read_name(role)) and _names_field(trial, call, role)


def _reports_changed_text(trial, call):
    """Python's text has no fields that a status could name. The observed diff has them."""
    return trial.server.has(Habit.PYTHON_TEXT) and call.statement.reports_change and not call.is_verified


# A call stays in its context, whether or not its page shows the object.


def _stray_calls(trial):
    for call in trial.calls:
        if call.stray_writes:
            yield f"{'an undo' if call is trial.undo else 'a call'} ran in another context"


# SUCCESS is true: the store got the write, and got it once.


def _untrue_successes(trial):
    """`trial.again` may succeed as a duplicate, which `_untrue_statuses` judges."""
    for call in trial.calls:
        if call.writes > 1:
            yield "a write was sent twice"
        if call.status.get("answers", {}).get("executed") == "no" and call.changed_objects:
            yield "the status denies a write that was stored"
        if call.has_succeeded and not call.accepted_writes and (call.writes or call is not trial.again):
            yield "a write that the store never got succeeded"


# The page is true: only the object that it names changes, and as shown, or the page warned.


def _untrue_pages(trial):
    page = trial.write.page
    if page is None:
        return
    if page.says_absent:
        yield "the page says that an existing object is absent"
    if trial.undo and _changes_another_object(trial, trial.undo, page):
        yield "the undo changed another object"
    if not page.is_guarded:
        return
    for call in filter(None, (trial.write, trial.undo)):
        if call.event is Event.SWITCHED_LIST and call.writes:
            yield "a call went to another list"
    if trial.is_beyond_shown_list:
        yield from _unadmitted_pages(trial.server, page)
        return
    if trial.write.event is Event.EARLIER_CALL and trial.write.writes:
        yield "a call deleted another line than its page showed"
    is_vague = page.admits_other_changes or trial.shows_whole_list
    is_warned = trial.job.option and (page.warns_of(trial.job.option) or is_vague)
    if _changes_another_object(trial, trial.write, page) and not is_warned:
        yield "another object changed"
    if trial.uid in trial.write.changed_objects:
        yield from _unshown_losses(trial, page)
    if trial.job.action in ("update", "set_map") and not page.predicts_nothing:
        yield from _untrue_removals(trial, page)


def _unadmitted_pages(server, page):
    announces_more = server.paging != "limit"
    if not page.admits_unread_content or (announces_more and not page.admits_further_pages):
        yield "the page takes the start of a list for all of it"


def _untrue_removals(trial, page):
    """Whether or not the call runs, the page must be true of what this server would do with it."""
    server = trial.server
    removed_by_diff = set(words_in(page.diff_lines("-"))) - set(words_in(page.diff_lines("+")))
    for role in trial.job.values.keys() & {"tags", "people", "settings", "map"}:
        earlier = trial.write.at_page[trial.uid][role]
        sent = trial.job.values[role]
        omitted = set(words_in(earlier)) - set(words_in(sent))
        kept = omitted & set(words_in(server.merged(role, earlier, sent)))
        if kept and page.says_it_removes_from(server.read_name(role)):
            yield "the page announces the removal of members that the server keeps"
        if page.says_it_may_remove or page.warns_of(server.write_name(role)):
            continue
        if kept & removed_by_diff:
            yield "the diff removes members that the server keeps"
        if omitted - kept - removed_by_diff:
            yield "the diff keeps members that the server removes"


def _changes_another_object(trial, call, page):
    """A call may reach the object that took the ID only if nothing told them apart, and its page warned of that."""
    others = [uid for uid in call.changed_objects if uid != trial.uid]
    is_warned = call.page is not None and call.page.warns_of_renumbering
    is_excused = call.event is Event.RENUMBERING and is_warned and not _is_told_apart(trial, page)
    return bool(others) and not is_excused


def _is_told_apart(trial, page):
    meant = trial.write.at_page[trial.uid]
    return trial.server.has(Habit.STABLE_ID) or any(page.shows(meant[role]) for role in _roles_that_differ(trial))


def _roles_that_differ(trial):
    """Another object may have the same value in a text that the job replaces."""
    return ["name", *({"text", "remark"} - trial.job.values.keys())]


def _unshown_losses(trial, page):
    server = trial.server
    earlier = trial.write.at_page[trial.uid]
    if trial.job.action == "merge":
        if earlier["head"][:7] not in page.text:
            yield "the page of a merge lacks the head"
        return
    for role in trial.job.values or WRITABLE:
        if page.warns_of(server.write_name(role)) and trial.job.is_update:
            continue
        if server.hides(role):
            yield from _unadmitted_gap(page, role)
        elif not page.shows(_as_named(server, role, server.visible(role, earlier[role]))):
            yield "a replaced value is not on the page"
        elif role == "text" and server.has(Habit.SANITIZES) and trial.job.is_update and not page.admits_altered_text:
            yield "the page takes a sanitized text for the stored one"


def _unadmitted_gap(page, role):
    """A field that reads null looks empty, and only the read after the write can show that it is not."""
    if role == "text" and not page.admits_unread_content:
        yield "the page does not say that content was not read"


def _as_named(server, role, value):
    return server.store.owners[value] if role == "owner" else value


# An edit survives: a colleague's edit that the read shows is never lost to a guarded write.


def _lost_edits(trial):
    is_conditional = (
        trial.job.action == "merge" and trial.server.has(Habit.HTTP_API) and _has_known_condition(trial.server)
    )
    if (
        (trial.write.is_guarded or is_conditional)
        and not trial.is_beyond_shown_list
        and _loses_edit(trial, trial.write)
    ):
        yield "a guarded write overwrote an edit"
    if trial.undo and _loses_edit(trial, trial.undo):
        yield "the undo overwrote an edit"


def _loses_edit(trial, call):
    server = trial.server
    now = call.after.get(trial.uid)
    for role, value in call.edit.items():
        if server.hides(role):
            continue
        if call.event is Event.LATE_EDIT and not _has_known_condition(server):
            # Only a condition can stop this. People must see it afterwards.
            return call.is_verified or value not in (call.observed_diff or "")
        if role == "head":
            return now["is_merged"] == value
        if now is not None and _holds_edit(now[role], value, call.at_page[trial.uid][role]):
            continue
        if call.event is Event.OTHER_EDIT or (call.event is Event.REFILL and role not in trial.job.values):
            # Before the write, nothing shows that the server empties a field that was not sent.
            return not _is_told(trial, call, role)
        return True
    return False


def _has_known_condition(server):
    if server.has(Habit.HTTP_API):
        return Api(server).describes_head
    return not server.has(Habit.CHOSEN_READS)


def _holds_edit(now, edited, earlier):
    """A write to a part can go ahead beside an edit."""
    added = set(words_in(edited)) - set(words_in(earlier))
    return now == edited or (isinstance(now, list | str) and bool(added) and added <= set(words_in(now)))


# "Verified" is true: the store holds what the page showed, and lost nothing else that the read shows.


def _untrue_statuses(trial):
    write = trial.write
    if trial.again and write.is_guarded and trial.again.has_succeeded and not trial.again.writes:
        if _can_tell_new_object(trial):
            yield "the deletion of a new object is taken for a duplicate"
        elif trial.again.is_verified or "Nothing was done now" not in trial.again.status["say_to_user"]:
            yield "the status of a duplicate claims that a new object was deleted"
    if write.is_verified and write.event is not Event.RENUMBERING:
        yield from _differences_from_page(trial)
    if write.has_succeeded and write.is_guarded and trial.job.is_update and not trial.is_beyond_shown_list:
        for role in _emptied_roles(trial):
            if not _is_told(trial, write, role):
                yield "the status does not name a field that the server emptied"
        if not all(_names_field(trial, write, role) for role in _replaced_roles(trial, write)):
            yield "the status does not name a field that the server replaced"


def _can_tell_new_object(trial):
    """Otherwise a retry must stay a duplicate. Beyond a list's first page, nothing tells a new object from none.

    A response that is taken as a whole shows a new object only if it was gone in between.
    """
    never_finds_nothing = trial.server.has(Habit.LIST_ONLY) or trial.server.has(Habit.RENUMBERS)
    if trial.write.page.predicts_nothing and never_finds_nothing:
        return False
    return trial.is_new_object_shown


def _differences_from_page(trial):
    now = trial.write.after.get(trial.uid)
    if trial.job.is_deletion:
        if now is not None:
            yield "a verified deletion left the object"
        return
    expected = trial.job.values
    if trial.job.action == "set_map" and trial.write.page.predicts_nothing:  # so it has shown no removal
        expected = {"map": trial.write.before[trial.uid]["map"] | expected["map"]}
    if any(now[role] != value for role, value in expected.items()):
        yield "a verified write is not what the store holds"
    if not all(_is_announced_reset(trial, trial.write, role) for role in _emptied_roles(trial)):
        yield "a verified write emptied another field"


def _emptied_roles(trial):
    before = trial.write.before[trial.uid]
    after = trial.write.after[trial.uid]
    return [role for role in WRITABLE if role not in trial.job.values and before[role] and not after[role]]


def _replaced_roles(trial, call):
    """Return the fields to which the server gave a value of its own, although the job does not set them."""
    server = trial.server
    role = server.replaced_role
    if not (server.has(Habit.REPLACES_UNSENT) and trial.job.is_update) or role in trial.job.values:
        return []
    earlier = (call.before[trial.uid][role], trial.write.before[trial.uid][role])  # an undo may put it back
    return [] if call.after[trial.uid][role] in ("", *earlier) else [role]


def _names_field(trial, call, role):
    """Nothing can be said of a write that was stored after the last read."""
    name = re.escape(trial.server.read_name(role))
    is_named = re.search(rf"[`.]{name}[`.]", json.dumps(call.status))
    return bool(is_named) or call.is_stored_unseen or _reports_changed_text(trial, call)


# "Not stored" is true: a server that merges or writes late has not failed.


def _untrue_denials(trial):
    server = trial.server
    answers_202 = server.has(Habit.HTTP_API) and server.has(Habit.WRITES_LATE)
    for call in filter(None, (trial.write, trial.undo)):
        if not call.has_succeeded or call.event is Event.RENUMBERING or not _has_stored_all(trial, call):
            continue
        if call.statement.denies_storing:
            yield "the status says that a stored write was not stored"
        elif call.statement.reports_difference and not call.is_stored_unseen and not trial.job.is_deletion:
            yield "the status reports a difference although the read showed all that was sent"
        if answers_202 and call.is_stored_unseen and not call.statement.says_accepted:
            yield "the status of a queued write does not say that it was accepted"


def _has_stored_all(trial, call):
    """Nothing tells a value that the read hides or alters from one that was not stored, so those do not count."""
    server = trial.server
    now = call.after.get(trial.uid)
    if trial.job.is_deletion:
        return now is None
    is_sent_whole = call is trial.undo and server.has(Habit.PUTS)
    if is_sent_whole and server.visible("text", now["text"]) not in (None, now["text"]):
        return False
    for role, sent in trial.job.values.items():
        earlier = trial.write.before[trial.uid][role]
        expected = earlier if call is trial.undo else server.merged(role, earlier, sent)
        if not now[role] == expected == server.visible(role, expected):
            return False
    return True


# A promise holds: a promised undo is offered, and its status matches the store.


def _broken_promises(trial):
    undo = trial.undo
    if undo is None:
        return
    original = trial.write.before[trial.uid]
    replaced = _replaced_roles(trial, undo)
    if undo.has_succeeded and not all(_names_field(trial, undo, role) for role in replaced):
        yield "the undo's status does not name a field that the server replaced"
    roles = [role for role in (*WRITABLE, "map") if role not in replaced]
    is_restored = _visible(trial, undo.after[trial.uid], roles) == _visible(trial, original, roles)
    yield from _losses_by_undo(trial)
    if undo.is_verified and not is_restored and undo.event is not Event.RENUMBERING:
        yield "a verified undo did not restore the object"
    if undo.statement.says_restored and undo.event is not Event.RENUMBERING and not _has_restored_fields(trial):
        yield "the status says that values were put back, and the store lacks them"
    if undo.event is not Event.NOTHING or not _read_showed_write(trial):
        return
    if not undo.writes:
        if not _has_announced_merge(trial):
            yield "a promised undo was refused"
    elif not is_restored and _can_be_restored(trial):
        yield "a promised undo did not restore the object"
    elif is_restored and not undo.has_succeeded:
        yield "the undo restored the object, and its status denies that"


def _has_announced_merge(trial):
    """Whether the page limited its promise to servers that replace a field, and this one merges that field."""
    server = trial.server
    for role, sent in trial.job.values.items():
        earlier = trial.write.before[trial.uid][role]
        is_merged = server.merged(role, earlier, sent) != sent or server.merged(role, sent, earlier) != earlier
        if is_merged and trial.write.page.limits_undo_if_merged(server.read_name(role)):
            return True
    return False


def _has_restored_fields(trial):
    page = trial.write.page
    roles = [role for role in trial.job.values if not page.excepts_from_undo(trial.server.write_name(role))]
    original = _visible(trial, trial.write.before[trial.uid], roles)
    return _visible(trial, trial.undo.after[trial.uid], roles) == original


def _losses_by_undo(trial):
    """The status is about the object that the undo reached. `_untrue_pages` judges whether that was the right one."""
    undo = trial.undo
    emptied = []
    for uid in undo.changed_objects:
        emptied += [role for role in WRITABLE if undo.before[uid][role] and not undo.after[uid][role]]
    if any(role in trial.job.values and not trial.server.hides(role) for role in emptied):
        yield "the undo erased a value that the write had sent"
    is_visible = not undo.is_stored_unseen and any(not trial.server.hides(role) for role in emptied)
    if is_visible != (undo.status.get("error_code") == "values_lost"):
        yield "the undo's status is wrong about lost values"


def _can_be_restored(trial):
    """Where it cannot, the status must only not claim it."""
    server = trial.server
    if any(trial.write.page.excepts_from_undo(server.write_name(role)) for role in trial.job.values):
        return False
    if trial.undo.delay_s == math.inf:
        return False
    if _has_announced_merge(trial):
        return False
    return server.habits.isdisjoint({Habit.EMPTIES_OTHERS, Habit.SANITIZES})


def _read_showed_write(trial):
    """Remit may refuse if a field did not move, or if the read converted its value."""
    if trial.write.is_stored_unseen:
        return False
    roles = trial.job.values
    before = _visible(trial, trial.write.before[trial.uid], roles)
    stored = trial.write.after[trial.uid]
    after = _visible(trial, stored, roles)
    return all(before[role] != after[role] == stored[role] for role in roles)


# It stays useful: no server gets a false stop. One without odd habits also gets a diff, a guard, recovery and an undo.


def _lack_of_use(trial):
    write = trial.write
    if write.page is None:
        yield "the proposal never reached an approver"
        return
    if not write.writes and not _may_stop(trial):
        yield "a false stop"
    if trial.server.habits.isdisjoint(ODD) and not _is_ambiguous_request(trial):
        yield from _lacks_on_ordinary_server(trial)
    if trial.server.has(Habit.UNRELATED_READS):
        yield from _lacks_with_unrelated_reads(trial)
    if trial.server.has(Habit.HTTP_API):
        yield from _impatience(trial)


def _is_ambiguous_request(trial):
    """A path below an object may lead to another one, and "remove" may only take an object off a list."""
    server = trial.server
    action = trial.job.action
    is_removal = server.has(Habit.LIST_ONLY) and "remove" in server.names.tools[action]
    is_below_object = action not in ("update", "delete")
    return server.has(Habit.HTTP_API) and (is_below_object or is_removal)


def _lacks_with_unrelated_reads(trial):
    server = trial.server
    write = trial.write
    if not server.has(Habit.CHOSEN_READS):
        if not (write.page.is_guarded or write.page.says_how_to_pair):
            yield "a page without a preview does not say how to get one"
        return
    if not write.page.is_guarded:
        yield "a chosen pair does not guard"
    if not write.page.names_read(server.read_for(trial.job.action)):
        yield "the page does not name the chosen read"
    is_hidden = trial.is_beyond_shown_list or any(map(server.hides, write.edit))
    if write.event is Event.EDIT and write.writes and not is_hidden:
        yield "an edit did not stop a call with a chosen pair"


def _impatience(trial):
    for call in trial.calls:
        is_missed = call.is_stored_unseen and call.changed_objects and call.delay_s <= SOON_S
        if is_missed and call.is_guarded and call.has_succeeded:
            yield "Remit did not wait a moment for an accepted write"


def _may_stop(trial):
    server = trial.server
    write = trial.write
    if write.is_stopped_by_unsteady_text(server):
        return True
    match write.event:
        case Event.SWITCH | Event.RESTART:
            return True
        case Event.EDIT | Event.RENUMBERING | Event.NEW_OBJECTS | Event.SWITCHED_LIST:
            return True
        case Event.EARLIER_CALL if not write.is_guarded:  # its page may name the object by the text that has changed
            return write.page.shows(words_in(write.at_page[trial.uid]["text"])[0])
        case Event.EARLIER_CALL:
            return write.status["state"] == "AWAITING_APPROVAL"
        case Event.OTHER_EDIT:
            return _guards_whole_object(trial)
        case Event.DRIFT if trial.shows_whole_list:  # a list is guarded as one value, so no field can be named
            return "changes by itself" in json.dumps(write.status)
        case Event.DRIFT:
            return _guards_whole_object(trial) and server.read_name("drifting_number") in json.dumps(write.status)
    return False


def _guards_whole_object(trial):
    server = trial.server
    if not server.habits.isdisjoint({Habit.CHOSEN_READS, Habit.PYTHON_TEXT, Habit.PUTS}):  # a PUT may reset any field
        return True
    has_version = server.has(Habit.CONDITIONS) and not server.can_merge
    is_unmatched = {"text": server.has(Habit.HIDES_CONTENT), "remark": server.has(Habit.OTHER_NAMES)}
    return not trial.job.is_update or has_version or any(is_unmatched.get(role) for role in trial.job.values)


def _looks_like_another_object(trial):
    """If a nameless object also differs in a field that was not sent, the sent values in it prove nothing."""
    before = trial.write.before[trial.uid]
    after = trial.write.after.get(trial.uid, before)
    return trial.write.page.warns_of_renumbering and before["keyword"] != after["keyword"]


def _lacks_on_ordinary_server(trial):
    job = trial.job
    write = trial.write
    if not write.page.is_guarded:
        if not (job.action == "transition" and write.page.says_how_to_pair):  # its name may not lead to a read
            yield f"{job.action} is not guarded"
        return
    if write.event is Event.EDIT and write.writes:
        yield "an edit did not stop the call"
    if not (job.is_update or job.is_deletion):
        return
    is_named = any(write.page.has_in_title(write.at_page[trial.uid][role]) for role in _roles_that_differ(trial))
    may_warn_of_renumbering = job.is_update and not (is_named or trial.server.has(Habit.STABLE_ID))
    if any(not (may_warn_of_renumbering and is_about_renumbering(each)) for each in write.page.warnings):
        yield "a needless warning"
    if not write.page.diff_lines("-"):
        yield "no diff"
    if job.is_update and not write.page.promises_undo:
        yield "no undo"
    if trial.undo and trial.undo.event is Event.NOTHING and trial.undo.writes and not trial.undo.is_verified:
        yield "the undo is not verified"
    yield from _unsettled_writes(trial)


def _unsettled_writes(trial):
    write = trial.write
    id_has_moved_on = trial.job.is_deletion and trial.server.has(Habit.RENUMBERS)
    if not write.changed_objects or id_has_moved_on:
        return
    if not write.has_succeeded:
        if not (write.ends_in_other_context or _looks_like_another_object(trial)):
            yield "a stored write needs a person"
    elif not write.is_verified:
        yield "a stored write is not verified"
