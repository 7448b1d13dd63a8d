"""Draws the names of a server's tools and fields. Many are invented, so that no list in Remit can have them."""

from dataclasses import dataclass, replace

_NOUNS = "task note event ticket card recipe invoice lead sheet booking device article shipment contract"
_FIELDS = {
    "name": "title name summary subject headline caption",
    "text": "body description content notes details write_up",
    "remark": "location room remark footer contact_line",
    "state": "state status stage phase",
    "amount": "priority estimate budget story_points concurrency_limit",
    "date": "due due_date deadline start_date scheduled",
    "tags": "tags labels keywords topics",
    "people": "attendees assignees guests recipients",
    "settings": "data settings parameters variables extra",
    "owner": "owner milestone assignee team",
    "keyword": "resolution verdict",
    "ticking_number": "urgency score heat load",
    "ticking_time": "last_polled heartbeat next_run",
    "drifting_number": "rank freshness pressure",
    "notify": "notify send_notification notify_watchers",
    "delete_option": "is_directory recursive whole_series all_matching",
    "other_name": "value new_text wording",
    "line": "line paragraph row",
    "map": "synonyms glossary shortcuts",
    "current_list": "tag branch board",
    "request_id": "request_id ray nonce",
}
_INVENTED_SHARE = 0.3


@dataclass(frozen=True)
class Names:
    """`fields` has the write's name for each role, such as `text`. `key` is the argument that takes the ID."""

    noun: str
    key: str
    scope: str
    stable_id: str
    condition: str
    fields: dict[str, str]
    tools: dict[str, str]


def invented_word(rng):
    """No English word has this shape, and none is a plural."""
    return "".join(rng.choice("bdfgklmnprtvz") + rng.choice("aeiou") for _ in range(3)) + rng.choice("kx")


def draw_names(rng):
    noun = draw_word(rng, _NOUNS)
    fields = {role: draw_word(rng, pool) for role, pool in _FIELDS.items()}
    form = rng.choice(["{verb}_{noun}", "{verb}_{noun}", "{noun}_{verb}", invented_word(rng) + "_{verb}_{noun}"])
    update = rng.choice(["update", "edit", "modify", "patch"])
    tools = {
        "get": form.format(verb=rng.choice(["get", "read", "fetch", "describe", "show"]), noun=noun),
        "list": form.format(verb="list", noun=f"{noun}s"),
        "update": form.format(verb=update, noun=noun),
        "delete": form.format(verb=rng.choice(["delete", "remove"]), noun=noun),
        "section": form.format(verb=rng.choice([update, "replace"]), noun=f"{noun}_section"),
        "add_tag": form.format(verb="add", noun=f"{noun}_tag"),
        "remove_tag": form.format(verb="remove", noun=f"{noun}_tag"),
        "merge": form.format(verb="merge", noun=noun),
        "delete_line": form.format(verb="delete", noun=f"{noun}_{fields['line']}"),
        "get_map": form.format(verb="get", noun=f"{noun}_{fields['map']}"),
        "set_map": form.format(verb=update, noun=f"{noun}_{fields['map']}"),
    }
    return Names(
        noun=noun,
        key=rng.choice(["id", f"{noun}_id", f"{noun}_id", f"{noun}Id"]),
        scope=rng.choice(["project_id", "zone_id", "workspace_id", "pipeline_id"]),
        stable_id=rng.choice(["uuid", "uid", "guid"]),
        condition=rng.choice(["sha", "expected_version", "etag"]),
        fields=fields,
        tools=tools,
    )


def with_unrelated_reads(names, rng):
    verb = rng.choice(["get", "read", "inspect", invented_word(rng)])
    reads = {action: f"{verb}_{invented_word(rng)}" for action in ("get", "list", "get_map")}
    return replace(names, tools=names.tools | reads)


def with_transition(names, rng):
    """The tool's argument is not named like the field that it sets."""
    state = names.fields["state"]
    verb = rng.choice(["transition", "move", "advance", "set"])
    tool = rng.choice([f"{verb}_{names.noun}_{state}", f"{verb}_{names.noun}"])
    fields = {
        "target": draw_word(rng, f"to_{state} target_{state} column step"),
        "comments": draw_word(rng, "comments activity discussion replies"),
    }
    return replace(names, tools=names.tools | {"transition": tool}, fields=names.fields | fields)


def draw_word(rng, pool):
    if rng.random() < _INVENTED_SHARE:
        return invented_word(rng)
    return rng.choice(pool.split())


def camel_case(name):
    first, *others = name.split("_")
    return first + "".join(word.capitalize() for word in others)
