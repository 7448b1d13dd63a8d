"""The entry that `remit token issue --for` prints starts the same proxy as before, with complete results."""

import json

import pytest

from tests.support.desk import Desk
from tests.support.releases import ReleasedHome

pytestmark = pytest.mark.xdist_group(__name__)
ISSUE = ("token", "issue", "--agent", "writer", "--for", "claude-code")


def connect_arguments(configuration):
    arguments = configuration["mcpServers"]["remit"]["args"]
    return arguments[arguments.index("connect") :]


@pytest.mark.parametrize("release", ["edee107"], indirect=True)
def test_a_printed_entry_is_brief_only_on_request_and_an_installed_one_by_default(release, tmp_path):
    old = ReleasedHome(tmp_path / "home", release)
    new = Desk(old.path)
    assert old.remit("init", "--operator", "olivia").code == 0
    full = connect_arguments(old.remit(*ISSUE).document["configuration"])
    assert new.remit("migrate").code == 0
    assert connect_arguments(new.remit(*ISSUE).document["configuration"]) == full
    assert connect_arguments(new.remit(*ISSUE, "--brief").document["configuration"]) == [*full, "--brief"]
    assert new.remit(*ISSUE, "--brief", "--transport", "stdio").error == "usage"

    file = tmp_path / "client.json"
    for options, expected in (((), [*full, "--brief"]), (("--no-brief",), full)):
        assert new.remit(*ISSUE, "--install-in", str(file), *options).code == 0
        assert connect_arguments(json.loads(file.read_text())) == expected
