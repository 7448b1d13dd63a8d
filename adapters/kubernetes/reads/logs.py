"""The read tool for a container's log."""

import asyncio
import json
import re
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Final

from pydantic import Field

from adapters.kubernetes.connection.client import Response
from adapters.kubernetes.connection.refusals import refusal
from adapters.kubernetes.drafting.arguments import Arguments
from adapters.kubernetes.drafting.drafts import KubeCall
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Kind
from adapters.kubernetes.objects.passwords import mask_text
from remit import ErrorCode, Rejected

LOG_BYTES_MAX: Final = 48_000
SEARCHED_LINES: Final = (50_000, 10_000, 2_000)
"""A search reads fewer lines if the response would be too large."""
DEFAULT_CONTAINER: Final = "kubectl.kubernetes.io/default-container"
_RECORD_BYTES: Final = 8_192
"""The smallest size at which the usual runtimes split a line into several records."""
_BEGINNING_BYTES: Final = 4_096
_ROTATION_S: Final = 10
"""How often a kubelet checks whether to rotate a log. One that begins sooner after its container's start is whole."""
_POD: Final = Kind(api_version="v1", name="Pod", plural="pods", is_namespaced=True)


class LogsArguments(Arguments):
    name: str = Field(min_length=1, max_length=253, description="The pod's name.")
    namespace: str = Field("", max_length=253, description="Omit it for the default namespace.")
    container: str = Field("", max_length=253, description="Omit it for the pod's default container.")
    lines: int = Field(200, ge=1, le=2_000, description="How many of the last lines to return.")
    since_seconds: int | None = Field(None, ge=1, le=2**31)
    previous: bool = Field(False, description="Read the container's previous run, as after a crash.")
    contains: str = Field("", max_length=500, description="Search the log for lines with this text, in any case.")
    context: int = Field(0, ge=0, le=50, description="With contains: lines to add before and after each match.")


async def logs(call: KubeCall) -> Object:
    response, requested = await _fetch_most(call)
    # The server chooses only if the pod has one container, which then saves reading the pod.
    if response.status == 400 and not call.args.container:
        names = await _containers(call)
        if len(names) > 1:
            call = replace(call, args=call.args.model_copy(update={"container": names[0]}))
            response, requested = await _fetch_most(call)
            return {"container": names[0], "other_containers": names[1:]} | await _result(call, response, requested)
    return await _result(call, response, requested)


async def _containers(call: KubeCall) -> list[str]:
    """Return the pod's containers. The first is kubectl's choice: the annotated one if it exists, or else the first."""
    pod = await call.client.read_if_possible(call.client.address(_POD, call.args.namespace, call.args.name).path)
    sections = ("containers", "initContainers", "ephemeralContainers")
    names = [each["name"] for section in sections for each in dig(pod, "spec", section) or ()]
    default = dig(pod, "metadata", "annotations", DEFAULT_CONTAINER)
    return sorted(names, key=lambda name: name != default)


async def _result(call: KubeCall, response: Response, requested: int) -> Object:
    args: LogsArguments = call.args
    if response.status == 204:
        return {"log": "", "is_complete": True, "note": "The pod is not on a node yet, so it has no log."}
    if response.status != 200:
        error = refusal(response)
        # A node that cannot be reached is no outage of the cluster.
        raise Rejected("no_log", error.message) if response.status >= 500 else error
    text = response.body.decode(errors="replace")
    is_tail = await _is_tail(call, response.body, requested)
    gap = "" if is_tail else await _rotation_note(call)
    if call.settings.mask_credentials:  # before the search, so that a search cannot test guesses
        text = await asyncio.to_thread(mask_text, text)
    lines = re.findall(r"[^\n]*\n|[^\n]+", text)
    if args.contains:
        return _search(args, lines, f"Only the last {len(lines):,} lines were searched." if is_tail else gap)
    log = _end_of(lines, args.lines)
    if is_tail or log != text:
        gap = "This is only the end of the log. Pass contains to search it."
    return {"log": log, "is_complete": False, "note": gap} if gap else {"log": log, "is_complete": True}


async def _is_tail(call: KubeCall, body: bytes, requested: int) -> bool:
    """Whether the node may have earlier lines. `tailLines` counts its records, of which one line can have several.

    Their size is not known, so the beginning of the log is fetched too. That alone would miss lines that repeat.
    """
    if sum(len(line) // _RECORD_BYTES + 1 for line in body.splitlines()) >= requested:
        return True
    if not body:
        return False
    beginning = await _fetch(call, limitBytes=min(len(body), _BEGINNING_BYTES))
    if beginning.status != 200:
        return True
    if call.args.since_seconds:  # that period has moved on meanwhile
        return beginning.body not in body
    return not body.startswith(beginning.body)


async def _rotation_note(call: KubeCall) -> str:
    """A node serves only the newest file of a log, and does not say whether there were others."""
    state = await _container_state(call)
    first = await _fetch(call, sinceSeconds=None, timestamps="true", limitBytes=64)
    now = datetime.now(UTC)
    begins = _parse_time(first.body.decode(errors="replace").partition(" ")[0])
    if first.status == 200 and not first.body:
        begins = _parse_time(state.get("finishedAt")) or now
    started = _parse_time(state.get("startedAt"))
    since_s = call.args.since_seconds
    if begins and since_s and begins <= now - timedelta(seconds=since_s):
        return ""
    if begins is None or started is None:
        return "Remit cannot tell whether the node has rotated earlier lines away."
    if begins - started <= timedelta(seconds=_ROTATION_S):
        return ""
    return (
        f"The container started at {started:%Y-%m-%dT%H:%M:%SZ}, and the node has no line from before "
        f"{begins:%Y-%m-%dT%H:%M:%SZ}. If there were any, they have been rotated away."
    )


async def _container_state(call: KubeCall) -> Object:
    """Return the state of the run whose log is read. A waiting container has the log of its last run."""
    args: LogsArguments = call.args
    pod = await call.client.read_if_possible(call.client.address(_POD, args.namespace, args.name).path)
    sections = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
    for status in (each for section in sections for each in dig(pod, "status", section) or ()):
        if args.container in ("", status["name"]):
            current = dig(status, "state", "running") or dig(status, "state", "terminated")
            last = dig(status, "lastState", "terminated")
            return dict((last if args.previous else current or last) or {})
    return {}


def _parse_time(text: str | None) -> datetime | None:
    with suppress(ValueError):
        return datetime.fromisoformat(text or "").astimezone(UTC)
    return None


async def _fetch_most(call: KubeCall) -> tuple[Response, int]:
    """Return the end of the log, and the number of lines that were requested."""
    *larger, smallest = SEARCHED_LINES if call.args.contains else (call.args.lines + 1,)
    for count in larger:
        try:
            return await _fetch(call, tailLines=count), count
        except Rejected as error:
            if error.code != ErrorCode.TOO_LARGE:
                raise
    return await _fetch(call, tailLines=smallest), smallest


async def _fetch(call: KubeCall, **selection: int | str | None) -> Response:
    args: LogsArguments = call.args
    address = call.client.address(_POD, args.namespace, args.name)
    options = {"container": args.container, "sinceSeconds": args.since_seconds, "previous": args.previous and "true"}
    query = {key: str(value) for key, value in (options | selection).items() if value}
    return await call.client.http.request("GET", f"{address.path}/log", query=query, accept="*/*")


def _search(args: LogsArguments, lines: list[str], gap: str) -> Object:
    """`gap` says what these lines lack of the log, if anything."""
    wanted = args.contains.casefold()
    matches = [index for index, line in enumerate(lines) if wanted in line.casefold()]
    nearby = {index + offset for index in matches for offset in range(-args.context, args.context + 1)}
    selected = [f"{index + 1}: {line}" for index, line in enumerate(lines) if index in nearby]
    log = _end_of(selected, args.lines)
    notes = [gap] if gap else []
    if log != "".join(selected):
        notes.append("Only the last matches are shown.")
    result = {"log": log, "matches": len(matches), "searched_lines": len(lines), "is_complete": not notes}
    return result | {"note": " ".join(notes)} if notes else result


def _end_of(lines: list[str], count: int) -> str:
    text = "".join(lines[-count:])[-LOG_BYTES_MAX:]
    while len(json.dumps(text, ensure_ascii=False).encode()) > LOG_BYTES_MAX:
        text = text[len(text) // 8 :]
    return text
