"""Remit never guesses whose key should sign."""

import pytest

from server.configuration.loader import load_config
from server.exits import CommandFailed
from server.permissions.operators import operator_with_key
from tests.support.desk import furnish


def test_a_home_with_two_operators_keys_needs_a_name(tmp_path):
    desk = furnish(tmp_path, installation="test", url="https://blog.example", smtp_port=1)
    desk.rewrite("[site.blog]", f'[operator.pat]\nkey = "{desk.staffed("pat")}"\n[site.blog]')
    assert operator_with_key(load_config(tmp_path), "pat").name == "pat"
    with pytest.raises(CommandFailed) as refused:
        operator_with_key(load_config(tmp_path), None)
    assert refused.value.code == "unknown_operator"
