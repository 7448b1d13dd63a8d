"""The configuration reference explains every setting of the connectors that Remit ships."""

import re
from pkgutil import resolve_name

import pytest

from server.intents.loading import _BUNDLED_CONNECTORS
from tests.repo.tree import text


def rows(connector):
    section = text("docs/reference/configuration.md").partition(f"## The `{connector}` connector\n")[2]
    lines = re.findall(r"^\| (`.*) \|$", section.partition("\n## ")[0], re.MULTILINE)
    return {key: cells for key, *cells in (line.split(" | ") for line in lines)}


@pytest.mark.parametrize("connector", _BUNDLED_CONNECTORS)
def test_each_setting_has_a_row_with_its_meaning(connector):
    explained = [re.sub(r"_file`, .*|`", "", key) for key, (_, _, meaning) in rows(connector).items() if meaning]
    settings = resolve_name(_BUNDLED_CONNECTORS[connector]).settings
    inherited = (*getattr(settings, "FROM_SITE", ()), *getattr(settings, "FROM_SYSTEM", ()))
    assert explained == [key for key in settings.model_fields if key not in inherited]


def test_a_limit_has_its_bounds_and_its_default():
    assert rows("database")["`write_timeout_s`"][:2] == ["number, > 0, ≤ 120", "`45.0`"]


def test_a_secret_is_listed_by_the_keys_that_say_where_it_is():
    assert rows("kubernetes")["`credential_file`, `credential_env`"][:2] == ["string", "required"]
