"""A day or a time without a zone is UTC for the journal and local for an access, and each command says which."""

import time

import pytest

from server.cli.main import run


@pytest.fixture
def in_berlin():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(
    ("command", "value", "zone"),
    [
        ("undo --agent a --since", "2020-01-31", "UTC"),
        ("undo --agent a --since 1d --until", "2020-01-31T18:00", "UTC"),
        ("history --csv --since", "2020-01-31", "UTC"),
        ("history --csv --until", "2020-01-31 18:00", "UTC"),
        ("approvals --since", "2020-01-31", "UTC"),
        ("audit --since", "2020-01-31", "UTC"),
        ("token issue --until", "2040-01-31", "CET (+0100)"),
        ("people set ann --until", "2040-07-31T18:00", "CEST (+0200)"),
        ("people set ann --until", "2040-03-25", "CEST (+0200)"),  # the clocks change during that day
        ("bot add nightly --owner ann --until", "2040-01-31", "CET (+0100)"),
        ("bot renew nightly --until", "2040-01-31", "CET (+0100)"),
        ("audit --since", "7d", None),
        ("audit --since", "2020-01-31T18:00Z", None),
        ("audit --since", "2020-13-45", None),
        ("people set ann --until", "2040-01-31T18:00+08:00", None),
        ("people set ann --until", "9999-12-31", None),
        ("people set ann --until", "never", None),
    ],
)
def test_a_command_names_the_zone_of_a_value_without_one(in_berlin, tmp_path, capsys, command, value, zone):
    run([*command.split(), value, "--home", str(tmp_path / "none")])
    notes = [line for line in capsys.readouterr().err.splitlines() if "is taken as" in line]
    assert [line.endswith(f" {zone}.") and value in line for line in notes] == ([True] if zone else [])
