"""Images that an agent sends as `data:` URLs. They become stored artifacts, so the journal holds only their hashes."""

import hashlib
import re
from typing import Final

from execution.articles.publishing.content.picture_markup import image_sources
from execution.articles.text.lint import ARTIFACT
from execution.articles.text.notices import ContentRefused
from execution.proposal import IntakeRefused
from execution.text.html_tokens import HtmlTag, tokenize_with_source
from execution.text.images import image_in_data_url
from execution.text.picture_advice import HOW_TO_UPLOAD

RESTORED_CHARS_MAX: Final = 4 * 1_048_576
_DATA_URL: Final = re.compile(
    r"data:image/(?:png|jpe?g|gif|webp);base64,[A-Za-z0-9+/]++(?:(?>\r?\n[A-Za-z0-9+/]*+)++(?=[=)\"']))?={0,2}"
)


def artifact_reference(content: bytes) -> str:
    """Return the artifact reference of these bytes."""
    return f"artifact://sha256/{hashlib.sha256(content).hexdigest()}"


def decode_data_url(url: str, field: str) -> bytes:
    """Return the image in a `data:` URL. Raises IntakeRefused."""
    content = image_in_data_url(url)
    if content is None:
        detail = (
            f"The data: URL in `{field}` is not a complete PNG, JPEG, GIF or WebP file in base64. Send the whole file. "
            f"{HOW_TO_UPLOAD}"
        )
        raise IntakeRefused("not_an_image", field=field, detail=detail)
    return content


def hide_data_urls(markdown: str) -> tuple[str, dict[str, str]]:
    """Replace the URLs with placeholders that pass the sanitizer. Return the text and the URL of each placeholder."""
    hidden = {}

    def replace_with_reference(found: re.Match[str]) -> str:
        ref = artifact_reference(found[0].encode())
        hidden[ref] = found[0]
        return ref

    return _DATA_URL.sub(replace_with_reference, markdown), hidden


def restore_data_urls(html: str, hidden: dict[str, str]) -> str:
    """Undo `hide_data_urls` after rendering. Raises ContentRefused if link references multiply a large URL."""
    if sum(len(hidden.get(found[0], "")) for found in ARTIFACT.finditer(html)) > RESTORED_CHARS_MAX:
        raise ContentRefused("too_complex")
    return ARTIFACT.sub(lambda found: hidden.get(found[0], found[0]), html)


def extract_images(html: str, base_html: str) -> tuple[str, dict[str, bytes]]:
    """Replace the `data:` sources that the base does not have with references, and return their files too.

    Raises IntakeRefused.
    """
    if "data:image/" not in html:
        return html, {}
    known, parts, files = image_sources(base_html), [], {}
    for piece, source in tokenize_with_source(html):
        parts.append(source)
        url = (
            dict(reversed(piece.attributes)).get("src", "")
            if isinstance(piece, HtmlTag) and piece.name == "img"
            else ""
        )
        if url not in known and _DATA_URL.match(url) and url in source:
            content = decode_data_url(url, "content")
            files[artifact_reference(content)] = content
            parts[-1] = source.replace(url, artifact_reference(content))
    return "".join(parts), files
