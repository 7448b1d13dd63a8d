"""An edited file of a ConfigMap keeps each masked value where it was."""

import pytest

from adapters.kubernetes.objects.masked_lines import with_stored_secrets
from adapters.kubernetes.objects.passwords import mask_text
from remit import CREDENTIAL_MASK as MASK
from remit import Rejected

FILE = "# requirepass foobared\n[a]\npassword = first1\n[b]\npassword = second2\nport = 1\ntoken: |\n  tulip\n"
STORED = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"app.conf": FILE}}
READ = mask_text(FILE, "app.conf")


def test_other_lines_can_change_and_a_masked_line_can_go():
    edited = READ.replace("port = 1", "port = 2\nworkers = 4").partition("\n")[2]
    patch = [{"op": "replace", "path": "/data/app.conf", "value": edited}]
    expected = FILE.replace("port = 1", "port = 2\nworkers = 4").partition("\n")[2]
    assert (edited.count(MASK), with_stored_secrets(patch, STORED)[0]["value"]) == (3, expected)


@pytest.mark.parametrize(
    "edited",
    [
        READ.replace("# requirepass", "motd"),
        f"{READ}password = {MASK}\n",
        READ.replace(f"[a]\npassword = {MASK}\n", ""),
        READ.replace("[b]", "[a]").replace("[a]", "[b]", 1),
        READ.replace("token: |", "motd: |"),
    ],
)
def test_a_secret_is_not_moved_copied_confused_or_uncovered(edited):
    with pytest.raises(Rejected) as refused:
        with_stored_secrets({"data": {"app.conf": edited}}, STORED)
    assert refused.value.code == "masked_value"
