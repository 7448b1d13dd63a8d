"""Many concurrent orders through the gateway and a worker, against an HTTP shop with scarce stock.

Thirty percent of its notifications fail. The engine has its default timings, and no operator rules on anything.
"""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import dataclass

from capabilities import base64url
from capabilities.keys import sign_approval
from execution.bus.memory import MemoryBus
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver
from execution.store.commands import registry
from server.app import Installation, open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents.ports import build_adapters
from server.simulation.engine.intents.orders import UnreliableShop, inconsistencies, random_order
from server.simulation.engine.seeded_machine import seeded_random
from server.simulation.sandbox.injection import FakeServer
from server.simulation.sandbox.shop import shop_service
from tests.support.desk import OPERATOR, Desk, furnish
from tests.support.operators import key_of

AT_ONCE = 40


@dataclass
class Storefront:
    """An agent and an approver of a running installation."""

    desk: Desk
    at: Installation
    server: FakeServer

    def __post_init__(self):
        self._tools = self.at.tools()

    async def call(self, name, **arguments):
        given = {"wait_seconds": 0, **arguments}
        done = await self._tools.call(
            IncomingToolCall(name=name, arguments=given, caller=self.at.token_file(), envelope=given)
        )
        return done.result.model_dump(exclude_none=True)

    async def settled(self, command):
        """Return the status once the command has ended or needs a person."""
        async with asyncio.timeout(280):
            while True:
                root = await self.at.store.hot(lambda conn: registry.find(conn, command))  # much cheaper than a status
                stopped = root.is_terminal or root.human_review_required or root.blockers
                if stopped and (view := await self.at.status.view(command)).next_action != "wait":
                    return view
                await asyncio.sleep(0.5)

    async def place(self, order):
        proposed = await self.call("propose_order", **order)
        assert "command_id" in proposed, proposed
        command, operations = proposed["command_id"], self.at.operations()
        await self.settled(command)
        (_, approval), key, name = await operations.pending(command), key_of(OPERATOR), f"operator:{OPERATOR}"
        await operations.approve(
            command,
            content_hash=approval.content_hash,
            operator=name,
            signature=base64url.encode(sign_approval(key, approval_statement(approval, name))),
            approvers={name: Approver(key=key.public_key())},
        )
        return await self.settled(command)


@asynccontextmanager
async def storefront(home, shop, policy):
    async with FakeServer(shop_service(shop)) as server:
        desk, token = furnish(home, installation="test", url="", smtp_port=1), home / "tokens/clerk"
        section = f'[intent.order]\nurl = "{server.url}"\nshipping_failure = "{policy}"\n'
        desk.settings.write_text(desk.settings.read_text().partition("[site.blog]")[0] + section)
        limits = ("--uses", "1000", "--open", "1000", "--out", str(token))
        for words in (("migrate",), ("token", "issue", "--agent", "clerk", "--intent", "order", *limits)):
            done = await desk.asks(*words)
            assert done.code == 0, done.stdout
        async with open_installation(load_config(home, token_file=token)) as at:
            adapters, stop = build_adapters(at), asyncio.Event()
            worker = asyncio.create_task(at.worker(adapters.ports, MemoryBus()).run(stop, grace_s=1))
            try:
                yield Storefront(desk, at, server)
            finally:
                stop.set()
                await worker
                await adapters.aclose()


async def place_many(home, count):
    """Return the inconsistencies, the number of orders by ending, and the shop."""
    rng, slots = seeded_random("orders"), asyncio.Semaphore(AT_ONCE)
    shop = UnreliableShop(dict.fromkeys(("mug", "tea"), count * 6 // 10), rng)
    orders = [random_order(number, rng) for number in range(count)]

    async def place(order):
        async with slots:
            return await front.place(order)

    async with storefront(home, shop, "continue") as front:
        views = await asyncio.gather(*map(place, orders))
    wrong = [f"{view.object_id} is {view.state}" for view in views if not view.done]
    wrong += inconsistencies(shop, [(order, view.state) for order, view in zip(orders, views, strict=True)], "continue")
    return wrong, Counter("placed" if view.state == "SUCCESS" else view.error_code for view in views), shop
