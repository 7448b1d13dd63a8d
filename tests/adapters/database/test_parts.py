"""Each database names its implementation of every part that shared code declares."""

from importlib import import_module

import pytest

from adapters.database.connection.control import Control
from adapters.database.parts import KINDS, Part
from adapters.database.setup.replica import ReplicaSetup


@pytest.mark.parametrize("kind", KINDS)
def test_every_part_is_implemented_in_the_folder_of_the_database(kind):
    import_module("adapters.database.implementation")
    import_module(f"adapters.database.{kind}.parts")
    parts = [part for part in Part.__subclasses__() if kind != "sqlite" or part not in (Control, ReplicaSetup)]
    assert len(parts) > 20
    for part in parts:
        assert issubclass(part.of(kind), part)
        assert part.of(kind).__module__.startswith(f"adapters.database.{kind}.")


def test_a_missing_implementation_names_the_file_to_change():
    with pytest.raises(TypeError) as raised:
        ReplicaSetup.of("sqlite")
    assert "sqlite/parts.py" in str(raised.value)
