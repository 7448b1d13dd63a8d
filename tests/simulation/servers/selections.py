"""A write that reaches every object which its arguments select, and the search that shows such objects."""

from tests.simulation.servers.names import draw_word
from tests.simulation.servers.store import STATES

_TEXT = {"type": "string"}
_SELECTORS = {
    "flag": "deep fuzzy everywhere search_tags include_related",
    "choice": "match scope within",
    "ids": "ids keys",
    "filter": "where filter criteria",
}


class Selection:
    """Words select the objects that have them in their names. A `flag` or a `choice` widens that to their tags.

    `ids` and a `filter` take the place of words. Without them, the search returns all objects.
    The write deletes the objects or sets their state. The search can also filter by the state.
    """

    def __init__(self, rng, server, *, in_query):
        self.server = server
        self.kind = rng.choice(["flag", "flag", "choice", "ids", *([] if in_query else ["filter"])])
        self.selector = draw_word(rng, _SELECTORS[self.kind])
        self.words = draw_word(rng, "keywords terms phrases") + "_list"
        self.deletes = rng.random() < 0.6
        self.is_searchable = rng.random() < 0.75
        """Whether the search takes the selector."""
        plural = f"{server.names.noun}s"
        verb = rng.choice(["delete", "remove", "purge"] if self.deletes else ["update", "mark"])
        self.tool_names = {
            "search": f"{rng.choice(['search', 'find', 'query'])}_{plural}",
            "bulk": rng.choice([f"{verb}_matching_{plural}", f"bulk_{verb}_{plural}", f"{verb}_many"]),
        }

    @property
    def _state(self):
        return self.server.write_name("state")

    @property
    def has_words(self):
        return self.kind in ("flag", "choice")

    def schemas(self, action):
        """Return those of the required arguments, and those of the optional ones."""
        required = {self.words: {"type": "array", "items": _TEXT}} if self.has_words else {}
        selectors = {
            "flag": {"type": "boolean", "default": False},
            "choice": {"type": "string", "enum": ["names", "all"], "default": "names"},
            "ids": {"type": "array", "items": self.server.id_schema},
            "filter": {"type": "object"},
        }
        optional = {}
        if action == "bulk" or self.is_searchable:
            optional[self.selector] = selectors[self.kind]
        if action == "search" or not self.deletes:
            optional[self._state] = {"type": "string", "enum": list(STATES)}
        return required, optional

    def arguments_for(self, uids, word):
        """Return the write's arguments for these objects, which have `word` among their tags."""
        selectors = {
            "flag": True,
            "choice": "all",
            "ids": [self.server.public_id(uid) for uid in uids],
            "filter": {"tag": word},
        }
        arguments = {self.words: [word]} if self.has_words else {}
        arguments[self.selector] = selectors[self.kind]
        if not self.deletes:
            arguments[self._state] = STATES[-1]
        return arguments

    def found(self, store, arguments):
        selected = self._selected(store, arguments)
        return [uid for uid in selected if arguments.get(self._state) in (None, store.objects[uid]["state"])]

    def write(self, store, arguments):
        for uid in self._selected(store, arguments):
            if self.deletes:
                del store.objects[uid]
            else:
                store.change(uid, {"state": arguments[self._state]})

    def _selected(self, store, arguments):
        return [uid for uid, values in store.objects.items() if self._selects(arguments, uid, values)]

    def _selects(self, arguments, uid, values):
        given = arguments.get(self.selector)
        if self.has_words:
            searched = values["name"].split() + (values["tags"] if given in (True, "all") else [])
            return any(word in searched for word in arguments[self.words])
        if given is None:
            return True
        return self.server.public_id(uid) in given if self.kind == "ids" else given["tag"] in values["tags"]
