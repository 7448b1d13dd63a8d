"""What pages and statuses say. The generator knows Remit's wording only through this file."""

import json
import re
from dataclasses import dataclass

from execution.core.calls.shown_values import ON_REQUEST

CONTINUED = "↪ "
_DIFF_LINE = re.compile(r"\s*\| ([-+])(?![-+]{2} )")


@dataclass(frozen=True)
class Page:
    """`text` is the terminal's approval screen, and `cautions` are the lines under its headings of risks."""

    text: str
    cautions: list[str]

    @property
    def warnings(self):
        gaps = [line for line in self.text.splitlines() if "read does not show" in line]
        return [*self.cautions, *gaps]

    def shows(self, value):
        return all(word in self.text for word in words_in(value))

    def has_in_title(self, value):
        title = next(line for line in self.text.splitlines() if line.startswith("title "))
        return any(word in title for word in words_in(value))

    def diff_lines(self, sign):
        return "\n".join(
            line for line in self.text.splitlines() if (found := _DIFF_LINE.match(line)) and found[1] == sign
        )

    def warns_of(self, name):
        return any(name in warning for warning in self.warnings)

    def excepts_from_undo(self, name):
        return bool(re.search(f"does not put back [^.]*`{name}`", self.text))

    @property
    def is_guarded(self):
        return not re.search("their change may be overwritten|does not check for other people", self.text)

    @property
    def promises_undo(self):
        return ON_REQUEST in self.text or "can be undone" in self.text

    def names_read(self, tool):
        return f"the response of `{tool}`" in self.text

    def says_it_removes_from(self, name):
        return bool(re.search(rf"removes \d+ of \d+ from `{name}`", self.text))

    @property
    def says_it_may_remove(self):
        return "may remove" in self.text or "Some servers keep them" in self.text

    def says_it_may_reset(self, name):
        return bool(re.search(f'"{name}": "[(]not sent|may reset the fields [^.]*`{name}`', self.text))

    def limits_undo_if_merged(self, name):
        return bool(re.search(f"If the server merges [^.]*`{name}`", self.text))

    @property
    def predicts_nothing(self):
        return "This is the present value" in self.text

    @property
    def admits_other_changes(self):
        return "whether it changes more than" in self.text

    def doubts_reach(self, selector):
        """Every chosen read has the caution of `admits_other_changes`, so a reader needs more than that."""
        return any(
            f"`{selector}`" in line and "may not show what the write reaches" in line for line in self.text.splitlines()
        )

    @property
    def warns_of_renumbering(self):
        return any(map(is_about_renumbering, self.warnings))

    @property
    def admits_further_pages(self):
        return "read only the first" in self.text

    @property
    def says_how_to_pair(self):
        return "--pair" in self.text

    @property
    def says_absent(self):
        return bool(re.search("shows no such|did not find it|finds nothing now", self.text))

    @property
    def admits_unread_content(self):
        return "content was not read" in self.text

    @property
    def admits_altered_text(self):
        return "server's version of the text" in self.text or (self.predicts_nothing and self.admits_unread_content)


@dataclass(frozen=True)
class Statement:
    """What an agent is told to say about a command."""

    text: str

    @property
    def denies_storing(self):
        return bool(re.search("did not store|not stored|new values were missing", self.text))

    @property
    def reports_difference(self):
        return self.denies_storing or bool(
            re.search("does not show everything|nothing had changed|still showed", self.text)
        )

    @property
    def reports_change(self):
        return "had changed" in self.text

    @property
    def says_accepted(self):
        return "accepted" in self.text

    @property
    def says_restored(self):
        return bool(re.search(r'" put back|was undone', self.text))


def joined_lines(text):
    """The terminal breaks a long line anywhere, even inside a word."""
    return re.sub(rf"\n[ |]*[-+]?{CONTINUED}", "", text)


def is_about_renumbering(warning):
    return "If the server renumbers" in warning


def says_how_to_go_on(status):
    return "--pair" in json.dumps(status)


def words_in(value):
    """Return the invented words and the numbers in a stored value. Any spelling of the value has them."""
    text = str(value).replace("\\n", " ")
    return re.findall(r"(?i)\b(?:[a-z][aeiou]){3}[kx]\b|\b[0-9a-f]{40}\b|\b\d{4,}\b", text)
