"""The comments, terms and redirects that a release has changed, or left waiting, are finished and undone."""

import pytest

from tests.adapters.upkeep import commenting, filing
from tests.adapters.upkeep.conftest import ids as ids
from tests.adapters.upkeep.conftest import site as site
from tests.upgrades.conftest import releases_since
from tests.upgrades.connector_history import undo_all, upgraded
from tests.upgrades.site_home import home_for

pytestmark = pytest.mark.services
UPKEEP = '\n[intent.blog_upkeep]\nconnector = "upkeep"\nfor_site = "blog"\n'


def upkeep(tool, **arguments):
    return f"blog_upkeep_{tool}", arguments


@pytest.mark.parametrize("release", releases_since("03cae0452"), indirect=True)
async def test_released_upkeep_is_finished_and_undone(release, site, ids, tmp_path):
    *pending, answered = commenting.add_comments(site, {}, {}, {}, {"approved": "1"})
    before = filing.tables(site)
    old = home_for(release, tmp_path, site)
    with (old.path / "remit.toml").open("a") as settings:
        settings.write(UPKEEP)
    old.issue("--system", "blog_upkeep", "--uses", "50", "--open", "50")
    calls = {
        "done redirect": upkeep("add_redirects", redirects=[{"from_url": "/dead/", "to_url": "/cup-one/"}]),
        "undoing spam": upkeep("moderate_comments", spam=pending[:1]),
        "waiting moderation": upkeep("moderate_comments", approve=pending[1:2], trash=pending[2:]),
        "waiting reply": upkeep("reply_to_comment", comment_id=answered, text="Thank you"),
        "waiting merge": upkeep("merge_terms", kind="tag", term="Expresso", into="Espresso"),
    }

    async with upgraded(old, calls) as (agent, finished):
        assert commenting.statuses(site, pending) == ["0", "1", "trash"]
        assert commenting.replies(site, answered) == [["Thank you", "1"]]
        assert filing.answer(site, "/dead/") == "/cup-one/"
        assert filing.answer(site, "/tag/expresso/") == "/tag/espresso/"
        await undo_all(agent, finished)
    assert commenting.statuses(site, pending) == ["0", "0", "0"]
    assert commenting.replies(site, answered) == [["Thank you", "trash"]]
    assert filing.tables(site) == before
