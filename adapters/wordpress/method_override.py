"""Finds a form of DELETE that the host lets through. WordPress also takes the method from a parameter or a header."""

from dataclasses import dataclass, field
from typing import Final

_SILENCES_MAX: Final = 2
"""Some hosts refuse a method by closing the connection. Once can be chance."""


@dataclass(frozen=True, slots=True)
class DeleteForm:
    """One way to send a deletion."""

    method: str
    parameter: str = ""
    headers: dict[str, str] = field(default_factory=dict)

    def path_for(self, path: str) -> str:
        if not self.parameter:
            return path
        return f"{path}{'&' if '?' in path else '?'}{self.parameter}"


DELETE_FORMS: Final = (
    DeleteForm("DELETE"),
    DeleteForm("POST", parameter="_method=DELETE"),
    DeleteForm("POST", headers={"X-HTTP-Method-Override": "DELETE"}),
)


class DeleteMethod:
    """`form` is the one for the next attempt."""

    def __init__(self) -> None:
        self.form = DELETE_FORMS[0]
        self._silences = 0

    def record_blocked(self, form: DeleteForm) -> None:
        self.form = DELETE_FORMS[(DELETE_FORMS.index(form) + 1) % len(DELETE_FORMS)]
        self._silences = 0

    def record_response(self) -> None:
        self._silences = 0

    def record_silence(self, form: DeleteForm) -> None:
        self._silences += 1
        if self._silences >= _SILENCES_MAX:
            self.record_blocked(form)
