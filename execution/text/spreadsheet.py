"""Decides how text and numbers are written into CSV, so that a spreadsheet neither evaluates nor changes them."""

import re
import unicodedata
from itertools import dropwhile
from typing import Final

_EXACT_DIGITS_MAX: Final = 15
_ERROR_VALUE: Final = r"#(n/[abd]|nv|getting_data|[\w/¡¿]+[!?])"
"""Such as `#N/A` and `#DIV/0!`, which a spreadsheet reads as its own errors."""
_MONTH: Final = (
    r"jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|(nov|dec)(ember)?"
)
_NUMBER_OR_DATE: Final = rf"(?=\D*+\d)([\d.,:/%$€£¥() e+-]|{_MONTH}|[ap]m|(?<=\d)t(?=\d\d:))++"
_CONVERTED: Final = re.compile(rf"[=+\-@']|({_ERROR_VALUE}|{_NUMBER_OR_DATE}|true|false)\Z", re.IGNORECASE)
_INNER_FORMULA: Final = re.compile(r'([;\r\n\t][ "]*+)(?=[=+\-@])')


def inert_text(text: str) -> str:
    """Put an apostrophe before text that a spreadsheet would evaluate or convert.

    A spreadsheet that splits at semicolons or tabs ignores the quotes, so a formula after one, or on a new line, counts
    too.
    """
    guarded = _INNER_FORMULA.sub(r"\1'", text)
    visible = unicodedata.normalize("NFKC", text).strip()
    if not visible[:1].isprintable():
        visible = "".join(dropwhile(lambda char: char.isspace() or not char.isprintable(), visible))
    return f"'{guarded}" if _CONVERTED.match(visible) else guarded


def is_rounded(number: str) -> bool:
    """Whether the number has more significant digits than a spreadsheet keeps."""
    return len(number.partition("e")[0].replace(".", "").strip("-0")) > _EXACT_DIGITS_MAX
