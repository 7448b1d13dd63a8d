"""Everyday jobs on a calendar, through caldav-mcp. Radicale is the true store."""

import contextlib
import itertools
from dataclasses import replace

from tests.faults.soak.other_systems.npm import npm_program
from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.pypi import installed
from tests.support.services import free_port
from tests.support.wrapping.jobs.checks import System, is_gone
from tests.testbeds.third_party.servers import _serving

CALENDAR = "/ann/work/"
COMMON = {"DESCRIPTION": "Bring the figures", "LOCATION": "Room Alder"}
SEEDS = {
    "event": {"SUMMARY": "Budget review", "DTSTART": "20310203T090000Z", "DTEND": "20310203T100000Z", **COMMON},
    "todo": {"SUMMARY": "Budget draft", "DUE": "20310203T090000Z", "STATUS": "NEEDS-ACTION", **COMMON},
}


class Calendar:
    def __init__(self, client):
        self.client = client
        self._numbers = itertools.count(1)

    def put(self, uid, kind, changes):
        fields = {"UID": uid, "DTSTAMP": "20270101T000000Z", **SEEDS[kind], **changes}
        item = [f"BEGIN:V{kind.upper()}", *map(":".join, fields.items()), f"END:V{kind.upper()}"]
        lines = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", *item, "END:VCALENDAR"]
        self.client.put(f"{CALENDAR}{uid}.ics", content="\r\n".join(lines))
        return uid

    def state(self, uid, kind):
        if f"/{uid}.ics" not in self.client.request("PROPFIND", CALENDAR, headers={"Depth": "1"}).text:
            return None
        lines = self.client.get(f"{CALENDAR}{uid}.ics").text.splitlines()
        fields = dict(line.partition(":")[::2] for line in lines)
        return {name: fields.get(name) for name in SEEDS[kind]}

    def job(self, name, tool, arguments, result, edit, replaced):
        kind = tool.partition("_")[2]
        return CheckedJob(
            name,
            create=lambda: self.put(f"item-{next(self._numbers)}", kind, {}),
            state=lambda uid: self.state(uid, kind),
            named="Budget",
            calls=lambda uid: [(tool, {"uid": uid, "calendarUrl": CALENDAR, **arguments})],
            is_done=is_gone if result is None else lambda state: state == SEEDS[kind] | result,
            edit=lambda uid: self.put(uid, kind, edit),
            replaced=replaced,
        )

    def jobs(self):
        later = {"start": "2031-02-04T09:00:00Z", "end": "2031-02-04T10:00:00Z"}
        moved = {"DTSTART": "20310204T090000Z", "DTEND": "20310204T100000Z"}
        room, notes = {"LOCATION": "Room Cedar"}, {"DESCRIPTION": "Mine"}
        due, earlier = {"DUE": "20310204T090000Z"}, {"DUE": "20310202T090000Z"}
        return [
            self.job("change the room", "update_event", {"location": "Birch"}, {"LOCATION": "Birch"}, room, "Alder"),
            self.job("reschedule", "update_event", later, moved, {"DTEND": "20310203T110000Z"}, "03T09"),
            self.job("edit the agenda", "update_event", {"description": "No"}, {"DESCRIPTION": "No"}, notes, "figures"),
            self.job("delete an event", "delete_event", {}, None, room, "Alder"),
            self.job("postpone", "update_todo", {"due": later["start"]}, due, earlier, "03T09"),
            self.job("complete", "complete_todo", {}, {"STATUS": "COMPLETED"}, {"STATUS": "CANCELLED"}, "NEEDS-ACTION"),
            self.job("delete a to-do", "delete_todo", {}, None, notes, "figures"),
        ]


@contextlib.contextmanager
def calendar(folder, monkeypatch):
    port = free_port()
    radicale = [installed(("radicale==3.9.4",)).with_name("radicale"), "--config", "", "--hosts", f"127.0.0.1:{port}"]
    radicale += ["--auth-type", "none", "--storage-filesystem-folder", folder, "--logging-level", "error"]
    with _serving(radicale, port, "unused") as client:
        client.auth = ("ann", "unchecked")
        client.request("MKCALENDAR", CALENDAR)
        monkeypatch.setenv("CALDAV_PASSWORD", "unchecked")
        program = npm_program("caldav-mcp", "0.10.0")
        command = ["env", f"CALDAV_BASE_URL=http://127.0.0.1:{port}", "CALDAV_USERNAME=ann", program]
        yield System(options=("--env", "CALDAV_PASSWORD"), command=command, jobs=Calendar(client).jobs())


@contextlib.contextmanager
def calendar_with_reads(folder, monkeypatch):
    """The two lists take a URL, so they need approval unless the operator says otherwise."""
    with calendar(folder, monkeypatch) as system:
        yield replace(system, options=(*system.options, "--read", "list_events", "--read", "list_todos"))
