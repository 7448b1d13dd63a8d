"""A home that still has a release's WeChat file is told what that file loses."""

import pytest

from tests.support.wechat_copies import ILLUSTRATED, propose
from tests.support.wechat_copies import chain as chain

pytestmark = pytest.mark.xdist_group(__name__)


@pytest.mark.parametrize("release", ["339c33d7"], indirect=True)
async def test_only_the_released_file_warns_of_lost_pictures(release, chain):
    for screen in await chain.screens(await propose(chain, ILLUSTRATED)):
        assert "WeChat removes the pictures" not in screen
    released = (release / "server/intents/_shipped/systems/wechat.toml").read_text()
    (chain.home / "intents/wechat.toml").write_text(released)
    await chain.restart(chain.system, chain.steps)
    for screen in await chain.screens(await propose(chain, ILLUSTRATED)):
        assert "WeChat removes the pictures" in screen
