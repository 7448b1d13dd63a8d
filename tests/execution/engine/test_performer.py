"""A journal outage inside a step's function is not a failure of that step."""

from types import SimpleNamespace

import pytest

from execution.core.outcomes import Lost
from execution.engine.performer import Performer
from execution.store.errors import StoreUnavailable

PERFORMER = Performer(ports=None, observe_deadline_s=60)


async def read_content(*arguments):
    raise StoreUnavailable("the database is restarting")


@pytest.mark.parametrize("call", ["prepare", "check", "subject"])
async def test_an_outage_before_the_fence_reaches_the_worker(call):
    part = read_content if call == "prepare" else SimpleNamespace(**{call: read_content})
    with pytest.raises(StoreUnavailable):
        await getattr(PERFORMER, call)(part, None)


async def test_an_outage_during_a_send_is_an_unknown_outcome():
    assert isinstance(await PERFORMER.send(SimpleNamespace(send=read_content), 60), Lost)
