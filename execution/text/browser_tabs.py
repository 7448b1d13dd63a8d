"""Finds the URL of the current tab in the list that Playwright's MCP server prints."""

import re
from typing import Final

_CURRENT_TAB: Final = re.compile(r"^- \d+: \(current\) \[.*", re.MULTILINE)
_TITLE_END: Final = re.compile(r"\]\((?=[a-z][a-z0-9+.-]*+:)")
_URL: Final = re.compile(r"(.*?)\)(?: \[(?:crashed\]|isolatedContext: ).*)?")
_CANDIDATES_MAX: Final = 8


def current_tab_urls(text: str) -> list[str]:
    """Return every URL that the lines `- 0: (current) [TITLE](URL)` may mean, or none if there are too many.

    The server escapes nothing, so a title, a URL or a dialog's message can imitate any part of such a line.
    """
    urls: list[str] = []
    for line in dict.fromkeys(_CURRENT_TAB.findall(text)):
        title_ends = list(_TITLE_END.finditer(line))
        if len(urls) + len(title_ends) > _CANDIDATES_MAX:
            return []
        for title_end in title_ends:
            if found := _URL.fullmatch(line, title_end.end()):
                urls.append(found[1])
    return list(dict.fromkeys(urls))
