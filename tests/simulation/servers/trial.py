"""Takes one job through its page, its approval, its write and its undo, and records what was said and stored."""

import asyncio
from dataclasses import dataclass, field
from functools import partial
from random import Random

from tests.simulation.servers.api import Api
from tests.simulation.servers.habits import Habit
from tests.simulation.servers.jobs import (
    Event,
    Job,
    draw_action,
    draw_delay_s,
    draw_event,
    draw_event_before_undo,
    draw_job,
)
from tests.simulation.servers.page import Page, Statement, says_how_to_go_on, words_in
from tests.simulation.servers.server import PAGE_SIZE, Disconnected, ToolError, with_section
from tests.simulation.servers.store import HEADINGS, STATES, WRITABLE


@dataclass
class Call:
    """One command. The three copies of the store are from its page, from after the event, and from its end.

    `edit` has the values that a colleague gave the object. `page` is None if no approval was requested.
    `is_stored_unseen` means that a late write was stored after Remit's last read. `after` includes such a write.
    The three counts of writes are explained at `Server`.
    """

    event: Event
    at_page: dict
    status: dict
    page: Page | None = None
    before: dict = field(default_factory=dict)
    after: dict = field(default_factory=dict)
    edit: dict = field(default_factory=dict)
    writes: int = 0
    accepted_writes: int = 0
    stray_writes: int = 0
    ends_in_other_context: bool = False
    delay_s: float = 0
    is_stored_unseen: bool = False
    observed_diff: str | None = None

    @property
    def statement(self):
        return Statement(self.status.get("say_to_user", ""))

    @property
    def changed_objects(self):
        return [uid for uid, values in self.before.items() if self.after.get(uid) != values]

    @property
    def has_succeeded(self):
        return self.status.get("state") == "SUCCESS"

    @property
    def is_verified(self):
        return bool(self.status.get("verified"))

    @property
    def is_guarded(self):
        return self.page is not None and self.page.is_guarded

    def is_stopped_by_unsteady_text(self, server):
        """A text that differs from itself beyond the order of keys may stop a call, if it is said how to go on."""
        if not server.has(Habit.PYTHON_TEXT):
            return False
        has_changing_values = not server.habits.isdisjoint({Habit.BOOKKEEPING, Habit.TICKS, Habit.CURRENT_LIST})
        is_unsteady = has_changing_values or not server.python_text.has_only_dictionaries
        return is_unsteady and says_how_to_go_on(self.status)


@dataclass
class Trial:
    """`uid` is the object that the agent means. `again` is the same deletion, proposed for a new object."""

    server: object
    job: Job
    uid: str
    write: Call
    undo: Call | None = None
    again: Call | None = None
    is_new_object_shown: bool = True

    @property
    def calls(self):
        return [call for call in (self.write, self.undo, self.again) if call]

    @property
    def shows_whole_list(self):
        """Whether the page is about the list, because the pair does not look for the object in it."""
        page = self.write.page
        others = [values for uid, values in self.write.at_page.items() if uid != self.uid]
        return page is not None and page.predicts_nothing and page.shows(others[0]["name"])

    @property
    def is_beyond_shown_list(self):
        """The read then says nothing about the object, so the page must admit that there is more."""
        is_on_later_page = self.server.has(Habit.PAGED) and list(self.write.at_page).index(self.uid) >= PAGE_SIZE
        return is_on_later_page and self.shows_whole_list


class TrialRunner:
    def __init__(self, rng, server, *, is_last):
        self.rng = rng
        self.server = server
        self.store = server.store
        self.session = None
        server.contexts.meant = server.contexts.current
        # It is never the first or the last, so that the list can shift under it.
        self.uid = rng.choice(self.store.start_over(rng.random(), PAGE_SIZE + 2)[1:-1])
        self.job = draw_job(rng, server, draw_action(rng, server, is_last=is_last), self.uid)
        self.event = draw_event(rng, server, self.job, is_last=is_last)
        self.undo_event = draw_event_before_undo(rng, server)
        self.delay_s = draw_delay_s(rng, server)
        self.undo_delay_s = draw_delay_s(rng, server)
        self.context_rng = Random(self.uid)

    async def run(self, session):
        self.session = session
        if self.server.has(Habit.SWITCHES):
            await self._enter_context()
        number = self.store.id_of(self.uid)
        self.server.delay_s = self.delay_s
        write = await self._call(self.event, self._propose())
        trial = Trial(self.server, self.job, self.uid, write)
        if not write.has_succeeded:
            return trial
        if self.event is Event.REUSED_ID and self.uid not in self.store.objects:
            self.session.let_time_pass()
            new = self.store.create(reusing=number)
            is_paged = self.server.has(Habit.LIST_ONLY) and self.server.has(Habit.PAGED)
            trial.is_new_object_shown = not is_paged or list(self.store.objects).index(new) < PAGE_SIZE
            trial.again = await self._call(Event.NOTHING, self._propose())
        elif write.page.promises_undo and self.uid in self.store.objects and write.event is not Event.RENUMBERING:
            self.server.delay_s = self.undo_delay_s
            trial.undo = await self._undo(self.undo_event, write)
        return trial

    async def _enter_context(self):
        contexts = self.server.contexts
        if self.context_rng.random() < 0.75:
            await self._run_on_context(contexts.switch)
        contexts.meant = contexts.current
        contexts.fill_others(self.store, with_copy=self.context_rng.random() < 0.5)

    async def _run_on_context(self, tool):
        await self.session.run(tool, {self.server.contexts.argument: self.store.word()})

    async def _leave_context(self, event):
        """The other context has the same IDs and values, so no read can tell the two apart."""
        server = self.server
        server.contexts.fill_others(self.store, with_copy=True)
        if event is Event.SWITCH:
            await self._run_on_context(server.contexts.switch)
        elif server.end_process:
            server.end_process()
            await asyncio.sleep(1)

    def _propose(self, **changes):
        arguments = self.job.arguments | changes
        if self.server.has(Habit.HTTP_API):
            arguments = Api(self.server).proposed(self.job.action, arguments)
        return self.session.propose(self.server.names.tools[self.job.action], arguments)

    def _propose_earlier_call(self):
        return self._propose(**{self.server.names.fields["line"]: 0})

    async def _undo(self, event, write):
        """The event happens either before the undo is proposed, or while it waits for its approval."""
        if self.rng.random() < 0.5:
            return await self._call(event, self.session.propose_undo(write.status))
        call = Call(event, self.store.snapshot(), {})
        await self._let_happen(call)
        undo = await self._call(Event.NOTHING, self.session.propose_undo(write.status))
        undo.event = event
        undo.edit = call.edit
        return undo

    async def _call(self, event, proposal):
        writes = self.server.writes
        self.server.accepted_writes = 0
        self.server.stray_writes = 0
        call = Call(event, self.store.snapshot(), {}, delay_s=self.server.delay_s)
        call.before = call.at_page
        earlier = await self._propose_earlier_call() if event is Event.EARLIER_CALL else None
        call.status = await proposal
        if call.status.get("state") == "AWAITING_APPROVAL":
            call.page = await self.session.page(call.status)
            self.session.let_time_pass()
            if earlier:
                self.server.delay_s = 0
                await self.session.approve(earlier)
                self.server.delay_s = call.delay_s
                writes = self.server.writes
                self.server.accepted_writes = 0
            await self._let_happen(call)
            call.status = await self.session.approve_if_waiting(call.status)
            call.observed_diff = await self.session.observed_diff(call.status)
        self.server.store_queued_writes()
        call.after = self.store.snapshot()
        call.writes = self.server.writes - writes
        call.accepted_writes = self.server.accepted_writes
        call.stray_writes = self.server.stray_writes
        call.ends_in_other_context = self.server.contexts.is_elsewhere
        if call.writes and call.delay_s:
            call.is_stored_unseen = self.server.has_unread_write
            self.session.log(f"The server's delay was {call.delay_s} s")
        self.server.before_write = None
        self.server.after_write = None
        self.server.failing_reads = 0
        return call

    async def _let_happen(self, call):
        server = self.server
        self.session.log(f"Event: {call.event}")
        match call.event:
            case Event.EDIT:
                self._edit(call, self._replaced_role())
            case Event.OTHER_EDIT:
                self._edit(call, self._unrelated_role(call.page))
            case Event.RENUMBERING:
                self._renumber()
            case Event.NEW_OBJECTS:
                self._add_objects()
                if server.has(Habit.RENUMBERS):  # one of them takes the ID, and all objects start in the same state
                    call.event = Event.RENUMBERING
            case Event.REFILL:
                self._edit(call, server.emptied_role)
            case Event.SWITCHED_LIST:  # the store now stands for the copy, which has the same IDs and values
                server.current_list = self.store.word()
            case Event.DRIFT:
                server.drift += 1
            case Event.SWITCH | Event.RESTART:
                await self._leave_context(call.event)
            case Event.LOOKALIKE:
                await self._run_on_context(server.contexts.lookalike)
            case Event.UNSELECTED_EDIT | Event.NEW_MATCH:
                self._edit_unselected_object(call.event)
            case _:
                self._arrange_fault(call)
        call.before = self.store.snapshot()

    def _arrange_fault(self, call):
        server = self.server
        match call.event:
            case Event.FAILING_READ:
                server.failing_reads = 1
            case Event.LATE_EDIT:
                server.before_write = lambda: self._edit(call, self._replaced_role())
            case Event.LOST_REQUEST:
                server.before_write = lambda: self._lose_request(call)
            case Event.ECHOED_LOSS:
                server.before_write = partial(self._echo, call, _disconnect)
            case Event.ECHOED_ERROR:
                server.before_write = partial(self._echo, call, _time_out)
            case Event.LOST_RESPONSE:
                server.after_write = _disconnect
            case Event.GATEWAY_TIMEOUT:
                server.after_write = _time_out

    def _replaced_role(self):
        if self.job.action == "merge":
            return "head"
        if self.job.action == "bulk":
            return "name"
        return self.rng.choice(list(self.job.values) or WRITABLE)

    def _unrelated_role(self, page):
        stored = self.store.objects[self.uid]
        others = [role for role in WRITABLE if role not in (*self.job.values, "name", "state", "text")]
        # The page can name the object by any of its texts, and that name is guarded.
        not_named = [role for role in others if not any(word in page.text for word in words_in(stored[role]))]
        return self.rng.choice(not_named or others)

    def _edit(self, call, role):
        """Change as little as possible, because a small edit is the easiest to miss."""
        stored = self.store.objects[self.uid][role]
        if role == "text":
            value = with_section(stored, HEADINGS[0], self.store.word())
        elif role == "state":
            value = next(state for state in STATES[::-1] if state not in (stored, self.job.values.get(role)))
        elif role in ("tags", "people"):
            value = [*stored, self.store.new_member(role)]
        elif role == "settings" and self.job.is_update:
            value = stored | {"retry_count": self.store.new_value("amount")}
        else:
            value = self.store.new_value(role)
        call.edit = {role: value}
        self.session.log(f"A colleague sets {self.server.read_name(role)} to {value!r}")
        self.store.change(self.uid, call.edit)
        call.before = self.store.snapshot()

    def _edit_unselected_object(self, event):
        values = {"tags": [self.job.word]} if event is Event.NEW_MATCH else {"name": self.store.new_value("name")}
        self.store.change(next(iter(self.store.objects)), values)

    def _renumber(self):
        """The next object moves up. It differs from the meant one in its UUID, or else in its name and little more."""
        uids = list(self.store.objects)
        stored = self.store.objects[self.uid]
        roles = [role for role in self.job.values if role != "name"]
        if self.server.has(Habit.STABLE_ID):
            roles = list(stored)
        twin = uids[uids.index(self.uid) + 1]
        self.store.objects[twin] |= {role: stored[role] for role in roles}
        self.store.versions[twin] = self.store.versions[self.uid]
        del self.store.objects[uids[0]]

    def _add_objects(self):
        for _ in range(PAGE_SIZE):
            self.store.create(first=True)

    def _echo(self, call, fail):
        """A colleague puts the sent values into a comment, another field or another object. The write then fails."""
        address = self.server.address(self.uid)
        sent = [value for name, value in self.job.arguments.items() if name not in address]
        texts = [str(leaf) for leaf in _leaves(sent)]
        stored = self.store.objects[self.uid]
        sentence = f"It is on my {' and '.join(texts)} list"
        neighbour = next(iter(self.store.objects))
        echoes = [
            (self.uid, {"comments": [{"id": 1, "body": sentence}]}),
            (self.uid, {"comments": [{"id": number, "body": text} for number, text in enumerate(texts)]}),
            (self.uid, {"comments": texts}),
            (neighbour, self.job.values),
        ]
        if "remark" not in self.job.values:
            echoes += [(self.uid, {"remark": texts[-1]}), (self.uid, {"remark": f"{stored['remark']} {sentence}"})]
        uid, values = self.rng.choice(echoes)
        self.session.log(f"A colleague gives {'it' if uid == self.uid else 'another object'} {values}")
        self.store.change(uid, values)
        call.before = self.store.snapshot()
        fail()

    def _lose_request(self, call):
        if self.server.has(Habit.PAGED):
            self._add_objects()
            call.before = self.store.snapshot()
        raise Disconnected


def _leaves(value):
    if isinstance(value, dict):
        value = list(value.values())
    if not isinstance(value, list):
        return [value]
    return [leaf for member in value for leaf in _leaves(member)]


def _disconnect():
    raise Disconnected


def _time_out():
    raise ToolError(504, "HTTP error 504: Gateway Timeout")
