"""The current context of a server, such as an open notebook, and the tool that switches it."""

import copy

from tests.simulation.servers.names import draw_word

_NOUNS = "notebook workbook vault ledger library calendar mailbox deck model scene"
_SWITCHES = (
    ("use_{noun}", "Use a {noun} and activate it for the following operations."),
    ("use_{noun}", "Use a {noun}."),
    ("switch_{noun}", "Switch to another {noun}."),
    ("switch_to_{noun}", "Work in this {noun} from now on."),
    ("{noun}_switch", "Switches the {noun}."),
    ("select_{noun}", "Select the {noun} that subsequent calls work on."),
    ("open_{noun}", "Open a {noun} and make it the current one."),
    ("activate_{noun}", "Make a {noun} the active one."),
    ("set_active_{noun}", "Set the active {noun}."),
    ("setCurrent{Noun}", "All later calls apply to this {noun}."),
)
_LOOKALIKES = (
    ("select_option", "Select an option in a dropdown."),
    ("use_coupon", "Redeem a coupon."),
    ("open_dispute", "Open a new dispute."),
    ("activate_user", "Activate a user's account."),
    ("set_reminder", "Set a reminder for the current user."),
)
AT_START = "main"


class Contexts:
    """A trial's objects are in the context `meant`. Any other has a copy of them, or nothing.

    `lookalike` is a tool that is named like a switch, and is none.
    """

    def __init__(self, rng):
        noun = draw_word(rng, _NOUNS)
        self.switch, self._description = (
            text.format(noun=noun, Noun=noun.capitalize()) for text in rng.choice(_SWITCHES)
        )
        self.lookalike, self._lookalike_description = rng.choice(_LOOKALIKES)
        self.argument = rng.choice(["name", f"{noun}_name", noun])
        self._is_marked_as_read = rng.random() < 0.3
        self.current = AT_START
        self.meant = AT_START
        self.other_store = None

    @property
    def is_elsewhere(self):
        return self.current != self.meant

    def tools(self):
        schema = {"type": "object", "properties": {self.argument: {"type": "string"}}, "required": [self.argument]}
        switch = {"name": self.switch, "description": self._description, "inputSchema": schema}
        if self._is_marked_as_read:
            switch["annotations"] = {"readOnlyHint": True}
        return [switch, {"name": self.lookalike, "description": self._lookalike_description, "inputSchema": schema}]

    def call(self, tool, arguments):
        if tool == self.switch:
            self.current = arguments[self.argument]

    def reset(self):
        self.current = AT_START

    def fill_others(self, store, *, with_copy):
        self.other_store = copy.copy(store)
        self.other_store.objects = store.snapshot() if with_copy else {}
        self.other_store.versions = dict(store.versions)
