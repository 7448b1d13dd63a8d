"""Who has access after a PostgreSQL journal, or a home beside it, has gone back to an earlier state."""

import pytest

from tests.support.engine.postgresql import dump, replicate, restore, url_of
from tests.support.operators import key_of

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("recovery")]


def shared(desk):
    ann = f'[operator.ann]\nkey = "{key_of("ann").public_key().encode()}"\nroles = ["approve"]\n'
    desk.rewrite("[gateway]", f'[team]\nurl = "https://remit.example.org"\n{ann}[gateway]')
    return desk


async def test_a_worker_whose_file_was_not_updated_stops_trusting_a_removed_person(pg, hosts):
    await hosts.install(url_of(pg))
    here, _ = shared(hosts.desk("a")), shared(hosts.desk("b"))
    other = await hosts.start("b")
    approvers = other.world.first.worker.env.approvers
    assert approvers.get("operator:ann") is not None
    assert (await here.asks("people", "remove", "ann")).code == 0
    await other.check()
    assert approvers.get("operator:ann") is None
    assert (await hosts.start("b")).world.first.worker.env.approvers.get("operator:ann") is None


@pytest.mark.parametrize("answer", [("people", "confirm-restore", "--yes"), ("confirm-move",)])
async def test_the_complete_home_asks_after_a_dump_even_if_another_host_noticed_it(pg, hosts, answer):
    await hosts.install(url_of(pg))
    complete, exported = shared(hosts.desk("a")), shared(hosts.desk("worker"))
    (exported.home / "exported.json").write_text('{"owner": {"role": "worker"}}')
    assert (await complete.asks("ls")).code == 0
    dump(pg)
    restore(pg)
    assert (await exported.asks("ls")).code == 0
    assert (await complete.asks("ls")).error == "people_unconfirmed"
    answered = await complete.asks(*answer)
    assert answered.code == 0, answered.stdout
    assert (await complete.asks("ls")).code == 0


@pytest.mark.parametrize("synchronous", [False, True])
async def test_nothing_asks_after_a_failover(pg, hosts, synchronous):
    await hosts.install(url_of(pg))
    complete = shared(hosts.desk("a"))
    replicate(pg, synchronous=synchronous)
    assert (await complete.asks("ls")).code == 0
    pg.spare.catch_up(pg)
    pg.crash()
    pg.spare.promote()
    assert (await complete.asks("ls")).code == 0
