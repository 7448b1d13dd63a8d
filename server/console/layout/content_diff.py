"""The diffs of an article's content."""

from server.console.layout.word_diff import DiffPassage, word_diff


def content_diffs(before: str, after: str, *, is_corrected: bool = False) -> dict[str, list[DiffPassage]]:
    """Compare the structured data in words, apart from the text in which it is stored.

    With `is_corrected`, `after` may have been saved by the block editor.
    """
    from execution.articles.text.json_ld.documents import documents_in, without_plain_scripts
    from execution.articles.text.json_ld.words import in_words

    old, new = ("\n".join(str(line).lstrip() for line in in_words(documents_in(html))) for html in (before, after))
    if old or new:
        before, after = (without_plain_scripts(html).strip() for html in (before, after))
    diffs = {"content": correction_diff(before, after) if is_corrected else word_diff(before, after, html=True)}
    return diffs if old == new else diffs | {"structured data": word_diff(old, new)}


def correction_diff(before: str, after: str) -> list[DiffPassage]:
    """Compare two texts in words and pictures, or as source if those are the same."""
    from execution.articles.text.reading.saved_blocks import normalized_html
    from server.operations.approvals.articles.corrected_text import readable_change

    change = readable_change(before, after)
    return word_diff(change.before, change.after, html=True) or word_diff(
        normalized_html(before), normalized_html(after)
    )
