"""Any connector can word its own changes. Remit masks that wording, never cuts it, and adds it up."""

from execution.core.calls.change_context import context_json, stored_wording, with_context
from execution.core.calls.wording import WordedChange, WordedItem, worded_sum
from remit import ChangeList


def stored(*wording):
    masked = stored_wording(wording, lambda text: text.replace("hunter2", "***"))
    return with_context(ChangeList(), context_json(ChangeList(), 50, str, masked)).wording


def message(text):
    return WordedChange(verb="Send", noun="message", items=[WordedItem(name="hunter2", text=text)])


def test_a_text_is_masked_and_kept_whole():
    (worded,) = stored(message("x" * 5_000 + " hunter2"))
    assert worded.items == [WordedItem(name="***", text="x" * 5_000 + " ***")]


def test_blank_lines_cannot_push_a_text_out_of_view():
    (worded,) = stored(message("Hello" + "\n" * 500 + "Buy pills"))
    assert worded.items[0].text == "Hello [500 whitespace characters] Buy pills"


def test_a_wording_that_is_too_long_is_left_out_whole():
    assert stored(message("short"), message("x" * 300_000)) == ()


def test_a_long_sum_starts_with_its_removals():
    renames = [WordedChange(verb="Rename", noun="tag", name=f"t{each}", result=f"to u{each}") for each in range(9)]
    deletions = [WordedChange(verb="Delete", noun="category", name=name, is_removal=True) for name in "ab"]
    consequence = WordedChange(verb="Break", noun="URL", is_removal=True, is_consequence=True)
    harmless = WordedChange(verb="Redirect", noun="URL", is_consequence=True)
    text = worded_sum([harmless, *renames, *deletions, consequence])
    assert text.startswith("Delete 2 categories, break 1 URL, rename the tag t0 to u0, ")
    assert text.endswith(" and 5 more.")
