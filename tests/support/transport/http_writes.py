"""Sends one HTTP write and classifies its outcome."""

from adapters.http.responses import Reply, classify_undocumented, parse_object
from adapters.http.system import HttpSystem
from execution.core.outcomes import Landed, Receipt, WriteOutcome
from execution.core.quiescence import Bounds

LANDED = Landed(receipt=Receipt(resource_id="1"))
DEADLINE_S = 5.0


def judge(answer: Reply) -> WriteOutcome:
    """A system that documents 201 with an object."""
    if answer.status == 201:
        return Landed(receipt=Receipt(resource_id=str(parse_object(answer.body)["id"])))
    return classify_undocumented(answer)


def system(url: str, **settings: object) -> HttpSystem:
    return HttpSystem(url, bounds=Bounds(), headers={"Authorization": "Basic canary"}, **settings)  # type: ignore[arg-type]  # keyword arguments of the constructor


async def attempt(url: str, deadline_s: float = DEADLINE_S, **settings: object) -> WriteOutcome:
    """Connect and send one write."""
    write = system(url, **settings).write("POST", "/things", b'{"a":1}', judge=judge)
    try:
        return await write.connect() or await write.send(deadline_s)
    finally:
        await write.close()
