"""Recognizes the wording of texts that are stored without their facts.

Releases have stored and signed these texts as they are, so the wording is their format and cannot change. Do not add to
them: store a new fact as a field, and mark the facts of an unstored message with `execution.text.phrases`.
"""

import re
from typing import Final

from execution.text.phrases import AddedStepName, join_phrases

_FROM_STEP: Final = re.compile(r"(\(the [\w.]+ from the step )([\w-]+)(\))")
_RULE_OPTIONS: Final = re.compile(r" \((`remit people rules all`, or )?--allow-rules[a-z ]*\)")
_WAS: Final = " (was: "
_FOR_PEOPLE: Final = {
    ". If the task gives no value for it, ask the user instead of inventing one": "",
    "The user can change it in WordPress.": "An editor can change it in WordPress.",
    "Ask the user to run `remit init": "An administrator can run `remit init",
    "Ask the user to upload wordpress/remit.zip": "An administrator can upload wordpress/remit.zip",
    "To change that too, set seo.title.": "The agent can change that too, as the SEO title.",
}


def reworded_for_people(text: str) -> str:
    """Return a signed sentence without the words in it that address the agent."""
    for signed, shown in _FOR_PEOPLE.items():
        text = text.replace(signed, shown)
    return text


def with_marked_step(value: object) -> object:
    """Mark the step's name, if a step's signed value stands for the result of an earlier step."""
    found = _FROM_STEP.fullmatch(value) if isinstance(value, str) else None
    return join_phrases((found[1], AddedStepName(found[2]), found[3]), "") if found else value


def is_claim_warning(warning: str) -> bool:
    """Whether an article's warning is about a claim that only its structured data makes."""
    from execution.articles.text.json_ld.claims import CLAIM_WARNING  # only articles need it

    return warning.startswith(CLAIM_WARNING)


def says_no_rule_exists(why_manual: str) -> bool:
    """Whether a request waits for a person only because its tool has no approval rule."""
    return why_manual == "No approval rule exists for this tool."


def without_rule_options(why_manual: str) -> str:
    """Leave out the command and the option with which an administrator lets rules approve."""
    return _RULE_OPTIONS.sub("", why_manual)


def new_and_old(change: str) -> tuple[str, str | None]:
    """Split a changed field, such as `Plum jam (was: Jam)`. It stays whole if a value has that wording too."""
    if change.count(_WAS) != 1 or not change.endswith(")"):
        return change, None
    new, _, old = change.removesuffix(")").partition(_WAS)
    return new, old


def says_object_is_absent(diff_header: str) -> bool:
    """Whether a diff's first line says that the object does not exist, and not only that it could not be read."""
    return diff_header == "--- current (does not exist)"


def says_diff_is_cut(line: str) -> bool:
    """Whether a line of a diff is Remit's note on what it left out. No heading or line of content starts like that."""
    return line.startswith("… ") and "characters of this diff" in line
