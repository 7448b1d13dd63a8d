"""The citation marks that chat products leave in copied text. Only the chat itself can display them."""

import re
from typing import Final

CITATION_MARK: Final = re.compile(
    r"\ue200(?:file)?cite\ue202[^\ue200\ue201\n]{0,400}+\ue201"
    r"|(?:file)?cite(?>turn\d++[a-z]++\d++)++"  # the same after its private-use characters were lost
    r"|\u3010\d++(?::\d++)?\u2020[^\u3010\u3011\n]{0,200}+\u3011"
    r"|:contentReference\[oaicite:\d++\]\{index=\d++\}|\[oaicite:\d++\]"
    r"|\[cite_start\]|\[cite: ?\d[\d, -]*+\]"
)
CHAT_MARKUP: Final = re.compile(rf"{CITATION_MARK.pattern}|\ue200[^\ue200\ue201\n]{{0,400}}+\ue201?|[\ue201-\ue206]")
"""Also matches other chat widgets. They may contain words of the sentence, so they are reported but not removed."""
_RUN: Final = re.compile(rf"(?> ?(?:{CITATION_MARK.pattern}))++")


def without_citation_marks(text: str) -> str:
    """Remove the marks, and the space before them unless it is the only one before the next word."""

    def replacement_space(found: re.Match[str]) -> str:
        opens = found[0].endswith("[cite_start]") or text[found.end() : found.end() + 1].isalnum()
        return " " if opens and " " in found[0] else ""

    return _RUN.sub(replacement_space, text)
