"""Wrapping a system again says what agents gain."""

import pytest

from server.setup.wrapping.widening import connector_gains
from tests.testbeds.tools_mcp import Upstream, tool


def test_a_command_that_is_given_again_names_the_settings_that_it_lost(desk, tmp_path):
    command = Upstream(tmp_path / "server", tool("save")).command
    desk.modes("notes", "--env", "READ_ONLY=1", command=[*command, "--folder=drafts"])
    assert "no longer gets" not in desk.wrap("notes", "--yes").stdout
    notes = desk.wrap("notes", "--yes", command=command).document["notes"]
    assert [note for note in notes if "READ_ONLY" in note and "--folder" in note]


@pytest.mark.parametrize(
    ("connector", "narrow", "wide"),
    [
        ("kubernetes", {"namespaces": ["shop"]}, {"namespaces": ["shop", "crm"]}),
        ("kubernetes", {"namespaces": ["shop"]}, {"namespaces": ["default", "*"]}),
        ("kubernetes", {}, {"cluster_wide": True}),
        ("database", {}, {"all_rows": True}),
        ("database", {"only": ["public.fee.id"]}, {}),
        ("database", {"leave_out": ["public.fee.id"]}, {"leave_out": ["public.fee.id"], "mask": ["public.fee.id"]}),
    ],
)
def test_only_the_wider_direction_is_a_gain(connector, narrow, wide):
    assert connector_gains(narrow | {"connector": connector}, wide)
    assert not connector_gains(wide | {"connector": connector}, narrow)
