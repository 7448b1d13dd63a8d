"""A generated server: its tools, and what its habits do to reads and writes."""

import json
import math
import re
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from random import Random

from tests.simulation.servers.contexts import Contexts
from tests.simulation.servers.habits import Habit, draw_extra_habits, draw_habits
from tests.simulation.servers.names import camel_case, draw_names, with_transition, with_unrelated_reads
from tests.simulation.servers.python_text import PythonText
from tests.simulation.servers.selections import Selection
from tests.simulation.servers.store import STATES, WRITABLE, Store, merged_lists, merged_maps

CALL_S = 0.02
PAGE_SIZE = 3
SCOPE = "c7f3a9"
READS = ("get", "list", "get_map", "search")
_TEXT = {"type": "string"}
_TEXTS = {"type": "array", "items": _TEXT}
_SCHEMAS = {
    "state": {"type": "string", "enum": list(STATES)},
    "amount": {"type": "number"},
    "tags": _TEXTS,
    "people": _TEXTS,
    "settings": {"type": "object"},
    "owner": {"type": "integer"},
}
_WRAPPERS = {"amount": "number", "remark": "email"}
_DATE_FORMATS = ("%Y%m%dT000000Z", "%Y-%m-%dT00:00:00Z", "%Y-%m-%d 00:00:00", "%Y-%m-%dT00:00:00.000+00:00")
_TRANSIENT_ERRORS = (
    (429, "429 Too Many Requests"),
    (502, "HTTP error 502: Bad Gateway"),
    (503, "Server error '503 Service Unavailable'"),
)


class ToolError(Exception):
    """Only an API's response has the status."""

    def __init__(self, status, message):
        super().__init__(message)
        self.status = status


class Disconnected(Exception):
    """The server's process ends without a response."""


class Server:
    """A trial can set `failing_reads`, `delay_s`, and one function each for `before_write` and `after_write`.

    `has_unread_write` says that no read has followed the storing of the last write.
    `writes` counts the requests, `accepted_writes` those that got as far as the store, and `stray_writes` those
    that arrived in another context than the trial's. `end_process` is set while an MCP server runs.
    """

    def __init__(self, seed, now_s):
        self.rng = rng = Random(seed)
        self.now_s = now_s
        self.habits = draw_habits(rng)
        self.habits |= draw_extra_habits(seed, self.habits)
        self.names = draw_names(rng)
        if self.has(Habit.UNRELATED_READS):
            self.names = with_unrelated_reads(self.names, Random(f"{seed}:reads"))
        if self.has(Habit.DISCUSSED):
            self.names = with_transition(self.names, Random(f"{seed}:transition"))
        self.selection = Selection(Random(f"{seed}:selection"), self, in_query=self.has(Habit.HTTP_API))
        self.names = replace(self.names, tools=self.names.tools | self.selection.tool_names)
        self.contexts = Contexts(Random(f"{seed}:contexts"))
        self.python_text = PythonText(Random(f"{seed}:text"))
        self.replaced_role = Random(f"{seed}:replaced").choice(["name", "name", "remark"])
        self.date_format = rng.choice(_DATE_FORMATS)
        self.envelope = rng.choice(["data", "result", "noun", "text"])
        self.paging = rng.choice(["next_cursor", "has_more", "total", "limit"])
        self.marks_reads = rng.random() < 0.5
        self.emptied_role = "remark" if self.has(Habit.ERASES_RENAMED) else rng.choice(["people", "remark"])
        self.null_role = rng.choice(["amount", "date"])
        self.ignored_role = rng.choice(["remark", "amount", "tags"])
        self.store = Store(rng, self.habits)
        self.current_list = "master"
        self.reads = 0
        self.writes = 0
        self.accepted_writes = 0
        self.stray_writes = 0
        self.end_process = None
        self.drift = 0
        self.failing_reads = 0
        self.before_write = None
        self.after_write = None
        self.delay_s = 0
        self.has_unread_write = False
        self._queue = []

    def has(self, habit):
        return habit in self.habits

    @property
    def _current_store(self):
        return self.contexts.other_store if self.contexts.is_elsewhere else self.store

    # The tools

    def listed_tools(self):
        return self.tools() + (self.contexts.tools() if self.has(Habit.SWITCHES) else [])

    def tools(self):
        """Return those that read or write objects."""
        names = self.names
        values = {self.write_name(role): self._schema(role) for role in WRITABLE}
        deletion = {}
        if self.has(Habit.NOTIFY_OPTION):
            values[names.fields["notify"]] = {"type": "boolean", "description": "Whether to send a notification."}
        if self.has(Habit.DELETE_OPTION):
            deletion[names.fields["delete_option"]] = {"type": "boolean", "default": False}
        if self.has(Habit.CONDITIONS) and names.condition != "sha":
            values[names.condition] = {**_TEXT, "description": "Fail unless this is still current."}
        tools = [self._tool("list", optional=self._paging_arguments())]
        if not self.has(Habit.LIST_ONLY):
            tools.append(self._tool("get"))
        tools += [self._tool("update", optional=values), self._tool("delete", optional=deletion)]
        if self.has(Habit.PART_WRITES):
            tools.append(self._tool("section", required={"heading": _TEXT, "replacement": _TEXT}))
            tools += [self._tool(action, required={"tag": _TEXT}) for action in ("add_tag", "remove_tag")]
        if self.has(Habit.POSITIONS):
            tools.append(self._tool("delete_line", required={names.fields["line"]: {"type": "integer"}}))
        if self.has(Habit.BARE_MAP):
            tools += [self._tool("get_map"), self._tool("set_map", required={names.fields["map"]: {"type": "object"}})]
        if self.can_merge:
            head = {**_TEXT, "description": "SHA that the head must match to allow the merge."}
            tools.append(self._tool("merge", optional={"sha": head}))
        if self.has(Habit.DISCUSSED):
            tools.append(self._tool("transition", required={names.fields["target"]: _SCHEMAS["state"]}))
        if self.has(Habit.SELECTS):
            for action in ("search", "bulk"):
                required, optional = self.selection.schemas(action)
                tools.append(self._tool(action, required=required, optional=optional))
        return tools

    @property
    def id_schema(self):
        return _TEXT if self.has(Habit.TEXT_IDS) else {"type": "integer"}

    @property
    def can_merge(self):
        return self.has(Habit.CONDITIONS) and self.names.condition == "sha"

    def read_for(self, action):
        """Return the name of the tool that shows what a write changes."""
        if action == "set_map":
            return self.names.tools["get_map"]
        if action == "bulk":
            return self.names.tools["search"]
        return self.names.tools["list" if self.has(Habit.LIST_ONLY) else "get"]

    def _tool(self, action, *, required=None, optional=None):
        address = {}
        if self.has(Habit.SCOPED):
            address[self.names.scope] = _TEXT
        if action not in ("list", "search", "bulk"):
            address[self.names.key] = self.id_schema
        required = address | (required or {})
        name = self.names.tools[action]
        schema = {"type": "object", "properties": required | (optional or {}), "required": list(required)}
        tool = {"name": name, "description": f"{name.replace('_', ' ').capitalize()}.", "inputSchema": schema}
        if action in READS and self.marks_reads:
            tool["annotations"] = {"readOnlyHint": True}
        return tool

    def _schema(self, role):
        if self._is_wrapped(role):
            return {"type": "object"}
        if role == "people" and self.has(Habit.RECORDS):
            record = {"type": "object", "properties": {"name": _TEXT, "type": _TEXT, "addresses": _TEXTS}}
            return {"type": "array", "items": record}
        return _SCHEMAS.get(role, _TEXT)

    def _paging_arguments(self):
        if not self.has(Habit.PAGED):
            return {}
        if self.paging == "next_cursor":
            return {"cursor": _TEXT}
        return {"offset": {"type": "integer", "default": 0}, "limit": {"type": "integer", "default": PAGE_SIZE}}

    def _is_wrapped(self, role):
        return self.has(Habit.WRAPS_VALUES) and role in _WRAPPERS

    def write_name(self, role):
        if role == "remark" and self.has(Habit.OTHER_NAMES):
            return self.names.fields["other_name"]
        if role == "owner":
            return f"{self.names.fields[role]}_id"
        return self.names.fields[role]

    def read_name(self, role):
        name = self.names.fields.get(role, role)
        return camel_case(name) if self.has(Habit.CAMEL_CASE) else name

    def address(self, uid):
        """Return the arguments that name an object now."""
        return self.scope | {self.names.key: self.public_id(uid)}

    @property
    def scope(self):
        return {self.names.scope: SCOPE} if self.has(Habit.SCOPED) else {}

    def public_id(self, uid):
        number = self._current_store.id_of(uid)
        return f"k{number}q" if self.has(Habit.TEXT_IDS) else number

    def arguments_for(self, values):
        """Return the update's arguments that set these values."""
        return {
            self.write_name(role): {_WRAPPERS[role]: value} if self._is_wrapped(role) else value
            for role, value in values.items()
        }

    # Calls

    def action_of(self, tool):
        return next(action for action, name in self.names.tools.items() if name == tool)

    def call(self, tool, arguments):
        """Return the MCP result. Raises Disconnected."""
        if tool in (self.contexts.switch, self.contexts.lookalike):
            self.contexts.call(tool, arguments)
            return _text_result("Done.")
        action = self.action_of(tool)
        try:
            value = self.perform(action, arguments)
        except ToolError as error:
            return self._error(tool, str(error))
        is_printed = action in READS and self.has(Habit.PYTHON_TEXT)
        text = self.python_text.of(value, self.reads) if is_printed else json.dumps(value)
        if self.has(Habit.ENVELOPE) and self.envelope == "text" and not self.has(Habit.CURRENT_LIST):
            return _text_result(text) | {"structuredContent": {"result": text}}
        return _text_result(text)

    def perform(self, action, arguments):
        """Return the response as a JSON value. Raises ToolError or Disconnected."""
        self.store_queued_writes(self.now_s())
        if action in READS:
            return self._in_envelope(self._read(action, arguments))
        return self._in_envelope(self._write(action, arguments))

    def _in_envelope(self, value):
        if self.has(Habit.CURRENT_LIST):
            return {"data": value, **self._beside_object()}
        if not self.has(Habit.ENVELOPE) or self.envelope == "text":
            return value
        envelopes = {
            "data": {"data": value},
            "result": {"success": True, "errors": [], "messages": [], "result": value},
            "noun": {"ok": True, self.names.noun + "s" * isinstance(value, list): value},
        }
        return envelopes[self.envelope]

    def _beside_object(self):
        return {
            self.names.fields["current_list"]: self.current_list,
            self.names.fields["request_id"]: f"req-{self.reads}",
            "answered": datetime.fromtimestamp(self.now_s(), UTC).isoformat(),
            "served": self.reads,
        }

    def _error(self, tool, message):
        if self.has(Habit.ERROR_AS_RESULT):
            text = f"Error: {message}"
            return _text_result(text) | {"structuredContent": {"result": text}}
        if self.has(Habit.ERROR_PREFIX):
            message = f"Error executing tool {tool}: {message}"
        return _text_result(message) | {"isError": True}

    def _find(self, arguments):
        wanted = arguments[self.names.key]
        for uid in self._current_store.objects:
            if self.public_id(uid) == wanted:
                return uid
        raise ToolError(404, f"{self.names.noun.capitalize()} '{wanted}' not found")

    # Reads

    def _read(self, action, arguments):
        self.reads += 1
        if self.failing_reads:
            self.failing_reads -= 1
            raise ToolError(*_TRANSIENT_ERRORS[self.writes % len(_TRANSIENT_ERRORS)])
        self.has_unread_write = False
        if action == "get":
            return self._view(self._find(arguments))
        if action == "get_map":
            return self._current_store.objects[self._find(arguments)]["map"]
        if action == "search":
            return [self._view(uid) for uid in self.selection.found(self._current_store, arguments)]
        views = [self._view(uid) for uid in self._current_store.objects]
        if not self.has(Habit.PAGED):
            return views
        start = int(arguments.get("cursor") or arguments.get("offset") or 0)
        end = start + arguments.get("limit", PAGE_SIZE)
        has_more = end < len(views)
        signs = {
            "next_cursor": {"next_cursor": str(end) if has_more else None},
            "has_more": {"has_more": has_more},
            "total": {"total": len(views)},
        }
        if self.paging not in signs:  # only the default of `limit` tells that the list may go on
            return views[start:end]
        return {"items": views[start:end], **signs[self.paging]}

    def hides(self, role):
        """Whether the read says nothing about a field's value."""
        if role == "text":
            return self.has(Habit.HIDES_CONTENT)
        if role in ("head", "is_merged"):
            return not self.can_merge
        return role == self.null_role and self.has(Habit.READS_NULL)

    def visible(self, role, value):
        """Return as much of a stored value as the read gives away."""
        if self.hides(role):
            return None
        if role == "text" and self.has(Habit.SANITIZES):
            return re.sub("<[^>]*>", "", value).replace("&", "&amp;")
        return value

    def spelled(self, role, value):
        """Return a visible value in the read's spelling."""
        if role == "date" and value and self.has(Habit.RESPELLS_DATES):
            return datetime.fromisoformat(value).strftime(self.date_format)
        if role == "owner":
            return {"id": value, "name": self.store.owners[value]}
        if self._is_wrapped(role):
            return {"id": f"p{len(role)}%3A", "type": _WRAPPERS[role], _WRAPPERS[role]: value}
        if role == "amount" and self.has(Habit.BOXES_VALUES):
            return {"value": value}
        return value

    def _view(self, uid):
        values = self._current_store.objects[uid]
        version = self._current_store.versions[uid]
        now = datetime.fromtimestamp(self.now_s(), UTC).isoformat()
        view = {role: self.spelled(role, self.visible(role, values[role])) for role in (*WRITABLE, "keyword")}
        if self.hides("text"):
            del view["text"]
            view["line_total"] = values["text"].count("\n") + 1
        if self.has(Habit.DISCUSSED):
            view["comments"] = values["comments"]
        if self.has(Habit.BOOKKEEPING):
            view["view_count"] = self.reads
            view["last_viewed"] = f"{self.reads % 50 + 2} minutes ago"
            view["updated_at"] = f"2026-12-{version % 28 + 1:02}T10:00:00Z"
        if self.has(Habit.TICKS):
            view |= {"ticking_number": 4.5 + self.reads / 8, "ticking_time": now}
        if self.has(Habit.DRIFTS):
            view["drifting_number"] = 1.25 + self.drift
        if self.can_merge:
            view |= {"head": {"ref": "feature", "sha": values["head"]}, "is_merged": values["is_merged"]}
        elif self.has(Habit.CONDITIONS):
            view[self.names.condition.removeprefix("expected_")] = f"v{version}"
        ids = {"id": self.public_id(uid)}
        if self.has(Habit.STABLE_ID):
            ids[self.names.stable_id] = uid
        return ids | {self.read_name(role): value for role, value in view.items()}

    # Writes

    def _write(self, action, arguments):
        self.writes += 1
        before, self.before_write = self.before_write, None
        after, self.after_write = self.after_write, None
        if before:
            before()
        self.stray_writes += self.contexts.is_elsewhere
        effect = self._effect(action, arguments)
        self.accepted_writes += not self.contexts.is_elsewhere
        if self.delay_s < math.inf:
            self._queue.append((self.now_s() + self.delay_s, effect))
        self.store_queued_writes(self.now_s())
        if after:
            after()
        if self.has(Habit.WRITES_LATE):
            return {"job": self.writes, "status": "enqueued"}
        if action == "bulk":
            return {"message": "Done."}
        return {"id": arguments[self.names.key], "message": "Done."}

    def _effect(self, action, arguments):
        """Return the function that stores a write. Raises ToolError."""
        store = self._current_store
        if action == "bulk":
            return partial(self.selection.write, store, arguments)
        uid = self._find(arguments)
        self._check_condition(store, uid, arguments)
        if action == "delete":
            return partial(self._delete, store, uid, arguments)
        return partial(store.change, uid, self._new_values(action, store.objects[uid], arguments))

    def store_queued_writes(self, until_s=math.inf):
        while self._queue and self._queue[0][0] <= until_s:
            _, effect = self._queue.pop(0)
            effect()
            self.has_unread_write = True

    def merged(self, role, stored, sent):
        """Return what a field holds after an update, or a write of the map, has sent it a value."""
        if self.has(Habit.MERGES_LISTS) and role in ("tags", "people"):
            return merged_lists(stored, sent)
        if self.has(Habit.MERGES_DEEPLY) and role in ("settings", "map"):
            return merged_maps(stored, sent)
        if self.has(Habit.MERGES) and role == "settings":
            return stored | sent
        return sent

    def _check_condition(self, store, uid, arguments):
        current = store.objects[uid]["head"] if self.can_merge else f"v{store.versions[uid]}"
        if arguments.get(self.names.condition, current) != current:
            raise ToolError(409, f"409 Conflict: the {self.names.noun} was modified")

    def _delete(self, store, uid, arguments):
        if self.has(Habit.IGNORES_DELETE):
            return
        if arguments.get(self.names.fields["delete_option"]):
            store.objects = {uid: store.objects[uid]}
        else:
            del store.objects[uid]

    def _new_values(self, action, stored, arguments):
        match action:
            case "section":
                return {"text": with_section(stored["text"], arguments["heading"], arguments["replacement"])}
            case "add_tag":
                return {"tags": [*stored["tags"], arguments["tag"]]}
            case "remove_tag":
                return {"tags": [tag for tag in stored["tags"] if tag != arguments["tag"]]}
            case "delete_line":
                return {"text": without_line(stored["text"], arguments[self.names.fields["line"]])}
            case "set_map":
                return {"map": self.merged("map", stored["map"], arguments[self.names.fields["map"]])}
            case "transition":
                return {"state": arguments[self.names.fields["target"]]}
            case "merge":
                return {"is_merged": stored["head"]}
        return self._updated_values(stored, arguments)

    def _updated_values(self, stored, arguments):
        given = (role for role in WRITABLE if self.write_name(role) in arguments)
        values = {role: self._parsed(role, arguments[self.write_name(role)]) for role in given}
        values = {role: self.merged(role, stored[role], sent) for role, sent in values.items()}
        if self.has(Habit.CLEARS_KEYWORD) and "state" in values:
            values["keyword"] = "fixed" if values["state"] == STATES[0] else None
        if self.has(Habit.EMPTIES_OTHERS):
            values.setdefault(self.emptied_role, type(stored[self.emptied_role])())
        if self.has(Habit.REPLACES_UNSENT):
            values.setdefault(self.replaced_role, self.store.new_value(self.replaced_role))
        if self.has(Habit.IGNORES_FIELD):
            values.pop(self.ignored_role, None)
        return values

    def _parsed(self, role, value):
        try:
            if self._is_wrapped(role):
                return value[_WRAPPERS[role]]
            if role == "date" and value:
                return datetime.fromisoformat(value).date().isoformat()
        except KeyError, ValueError:
            raise ToolError(422, f"Invalid value for {self.write_name(role)}") from None
        if role == "owner" and value not in self.store.owners:
            raise ToolError(422, f"Invalid value for {self.write_name(role)}")
        return value


def with_section(text, heading, replacement):
    return re.sub(f"(?m)^(## {heading}\n).*", lambda found: found[1] + replacement, text)


def without_line(text, position):
    lines = text.split("\n")
    del lines[position]
    return "\n".join(lines)


def _text_result(text):
    return {"content": [{"type": "text", "text": text}]}
