"""A rolling upgrade, and a cluster that applies every request, so that a repeated one shows."""

from pydantic import BaseModel

import remit

NODES = ["a", "b", "c", "d", "e"]


class Upgrade(BaseModel):
    release: str = "r1"
    service: str = "web"
    nodes: list[str] = []


class Cluster:
    """`refused` and `pending` have the labels of writes, such as "upgrade b"."""

    def __init__(self, refused=(), pending=()):
        self.writes = []
        self.keys = set()
        self.refused = set(refused)
        self.pending = set(pending)
        self.after_write = {}
        """By step name, what happens once, while that step is in flight. It takes the command's ID."""
        self.before_lookup = {}
        """By label, what happens once, when that step is next looked up. It takes the command's ID."""


def label(ctx):
    return ctx.step if ctx.item is None else f"{ctx.step.rpartition('_')[0]} {ctx.item}"


async def write(ctx):
    cluster = ctx.client
    if label(ctx) in cluster.refused:
        raise remit.Rejected("refused")
    cluster.writes.append(label(ctx))
    cluster.keys.add(ctx.key)
    if ctx.step in cluster.after_write:
        await cluster.after_write.pop(ctx.step)(ctx.command_id)
    return remit.Result(label(ctx))


async def find(ctx):
    if label(ctx) in ctx.client.before_lookup:
        await ctx.client.before_lookup.pop(label(ctx))(ctx.command_id)
    if ctx.key not in ctx.client.keys:
        return None
    if label(ctx) in ctx.client.pending:
        return remit.Pending()
    if label(ctx) in ctx.client.refused:
        return remit.Failed(code="job_failed")
    return remit.Result(label(ctx))


def step(name, *, undo=False, **options):
    compensation = remit.Compensation(write, lookup=find, max_run_s=1) if undo else None
    return remit.Step(name, write, **{"lookup": find, "max_run_s": 1, "compensation": compensation, **options})


def upgrade_intent(*steps, **options):
    return remit.Intent("rollout", summary="Upgrade nodes", arguments=Upgrade, key="release", steps=steps, **options)


def rolling_upgrade(**options):
    loop = remit.Loop([step("drain"), step("upgrade"), step("restore")], for_each="nodes", max_items=5)
    return upgrade_intent(loop, **options)


def writes_for(nodes):
    return [f"{name} {node}" for node in nodes for name in ("drain", "upgrade", "restore")]
