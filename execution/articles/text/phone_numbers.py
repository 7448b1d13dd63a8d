"""Recognize one telephone number in its different spellings, and in the links that dial it."""

import re
from dataclasses import dataclass
from typing import Final

DIGITS_MIN: Final = 6
DIAL_LINK: Final = re.compile(
    r"(?:\b(?:tel|sms|callto|fax):|\bwa\.me\\?/)(?P<number>(?:%2[0B]|[-+ ().0-9]){1,40}(?<=\d))"
)
_NUMBER: Final = re.compile(r"\+?\(?[0-9](?:[-. ()/]{0,3}[0-9]){5,16}")
_DIGIT: Final = re.compile(r"%2[0B]|([0-9])")


@dataclass(frozen=True, slots=True)
class NumberChange:
    """The digits of a number before and after an edit."""

    old: str
    new: str

    def applied_to(self, spelled: str) -> str | None:
        """Return another spelling of the old number as the new one, or None if it is a different number.

        Either spelling may have a country code or a trunk zero that the other lacks.
        """
        have, old, new = digits_of(spelled), self.old.lstrip("0"), self.new.lstrip("0")
        if have == self.old:
            wanted = self.new
        elif old and have.endswith(old):
            wanted = have.removesuffix(old) + new
        elif len(local := have.lstrip("0")) >= DIGITS_MIN and old.endswith(local):
            if not new.startswith(prefix := old.removesuffix(local)):
                return None
            wanted = have.removesuffix(local) + new.removeprefix(prefix)
        else:
            return None
        if len(wanted) != len(have):
            return "+" * spelled.startswith("+") + wanted
        digits = iter(wanted)
        return _DIGIT.sub(lambda found: next(digits) if found[1] else found[0], spelled)


def digits_of(text: str) -> str:
    """Return the digits, without those of a percent-encoded space or plus sign."""
    return "".join(_DIGIT.findall(text))


def is_number(folded: str) -> bool:
    """Whether folded text is a telephone number and nothing else."""
    return _NUMBER.fullmatch(folded.strip()) is not None


def spellings_of(folded: str, *, with_prefix: bool = False) -> re.Pattern[str]:
    """Return a pattern for a number's digits with any separators. `with_prefix` lets other digits precede them."""
    return re.compile(("" if with_prefix else "(?<![0-9])") + "[-. ()/]{0,3}".join(digits_of(folded)) + "(?![0-9])")


def number_change(before: str, after: str) -> NumberChange | None:
    """Return how a number in a folded text changed, if exactly one did."""
    old, new = ([digits_of(each) for each in _NUMBER.findall(text)] for text in (before, after))
    changes = {NumberChange(*pair) for pair in zip(old, new, strict=False) if pair[0] != pair[1]}
    return changes.pop() if len(old) == len(new) and len(changes) == 1 else None
