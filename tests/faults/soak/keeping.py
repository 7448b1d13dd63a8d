"""Saves soak results so that an interruption loses only the current part.

Each line records a part and its commit. Results from different commits are never combined, and results for
uncommitted changes are not saved.
"""

from collections.abc import Collection
from pathlib import Path
from typing import Any

from pydantic import BaseModel, TypeAdapter

from server.simulation.engine.report import release_under_test


class OtherCommit(SystemExit):
    """The file, or the checkout, is not of the one commit that is tested. Ends the program with these words."""


class Line(BaseModel):
    """A part of a proof that is done."""

    release: str
    proof: str
    part: str
    found: Any


class Kept[Found]:
    """The parts of one proof. Without a file nothing is kept."""

    def __init__(self, file: Path | None, proof: str, kind: type[Found]) -> None:
        self._file, self._proof, self._found, self._release = file, proof, TypeAdapter(kind), release_under_test()
        if file is not None and self._release.endswith("-dirty"):
            raise OtherCommit(f"{self._release}: commit what was changed, or keep nothing")

    def known(self, parts: Collection[str]) -> dict[str, Found]:
        """What was found in those of them that are done. Raises OtherCommit."""
        if self._file is None or not self._file.exists():
            return {}
        lines = [Line.model_validate_json(line) for line in self._file.read_bytes().splitlines()]
        others = {line.release for line in lines} - {self._release}
        if others:
            raise OtherCommit(f"{self._file} is about {', '.join(sorted(others))}, and this is {self._release}")
        done = {line.part: line.found for line in lines if line.proof == self._proof and line.part in parts}
        return {part: self._found.validate_python(found) for part, found in done.items()}

    def add(self, part: str, found: Found) -> None:
        """Keep one more. Raises OtherCommit when the checkout was changed meanwhile."""
        if self._file is None:
            return
        if (now := release_under_test()) != self._release:
            raise OtherCommit(f"the checkout was {self._release} and is {now}: go on with what it was")
        found_ = self._found.dump_python(found, mode="json")
        line = Line(release=self._release, proof=self._proof, part=part, found=found_)
        with self._file.open("ab", buffering=0) as file:  # one write: a line is there or not
            file.write(line.model_dump_json().encode() + b"\n")
