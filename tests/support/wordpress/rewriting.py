"""Imitates how the block editor of WordPress 7.1 writes untouched blocks again. The browser tests use the real one."""

import re

_REFERENCES = {"&#091;": "[", "&#034;": '"', "&#039;": "'", "&#045;": "-", "&gt;": ">"}


def as_the_editor_saves(html):
    for reference, character in _REFERENCES.items():
        html = html.replace(reference, character)
    html = re.sub(r'<!-- wp:heading (?:\{(.*)\} )?-->\n<(h\d) id="([^"]+)">', _heading, html)
    html = re.sub(r"<([uo]l)\b( start=\"\d+\")?>", r'<\1\2 class="wp-block-list">', html)
    html = re.sub(r'<img src="([^"]*)" alt="([^"]*)"([^>]*)>', r'<img alt="\2"\3 src="\1"/>', html)
    html = re.sub(r"<hr([^>]*)>", r"<hr\1/>", html)
    return html.replace("-->\n\n<!--", "-->\n\n\n<!--").strip()


def _heading(found):
    settings = ",".join(filter(None, (found[1], f'"anchor":"{found[3]}"')))
    return f'<!-- wp:heading {{{settings}}} -->\n<{found[2]} id="{found[3]}" class="wp-block-heading">'
