"""`remit history --since`: prints the summary of a period."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

from execution.text.plurals import count_of
from execution.text.timestamps import format_timestamp
from execution.views.ending import PARTLY_DONE, UNKNOWN
from server.cli.output import Output, text_line
from server.operations.history.audit.query import AuditQuery
from server.operations.history.period_summary import Job, Section, jobs_of_period
from server.runtime.installation import Installation

_HEADINGS: Final = {
    Section.UNDONE: "Undone",
    Section.FAILED: "Failed, rejected or stopped",
    Section.WAITING: "Still waiting",
}


async def show_period(at: Installation, query: AuditQuery, output: Output, limit: int) -> None:
    """Print every count, and the newest `limit` jobs of each list. The JSON has all jobs."""
    jobs = await jobs_of_period(at, query, None if output.as_json else limit)
    by_section = {section: [job for job in jobs if job.section is section] for section in Section}
    since = format_timestamp(query.since_ms) if query.since_ms else None
    until = format_timestamp(query.until_ms - 1)
    if output.as_json:
        sections = {section.value: list(map(_job_json, listed)) for section, listed in by_section.items()}
        output.show({"since": since, "until": until, **sections})
        return

    lines = [f"From {since or 'the beginning'} to {until}", ""]
    lines += _changes_by_agent(by_section[Section.CHANGED], limit)
    if not any(job.ending.may_stand for job in jobs):
        lines += ["No change stands.", ""]
    for ending in (PARTLY_DONE, UNKNOWN):
        if listed := [job for job in by_section[Section.FAILED] if job.ending.result is ending.result]:
            lines += [f"{ending.badge.capitalize()}: {len(listed):,}", *_job_lines(listed, limit)]
            by_section[Section.FAILED] = [
                job for job in by_section[Section.FAILED] if job.ending.result is not ending.result
            ]
    for section, heading in _HEADINGS.items():
        lines.append(f"{heading}: {len(by_section[section]):,}")
        lines += _job_lines(by_section[section], limit)
    output.show(None, *map(text_line, lines))


def _changes_by_agent(jobs: Sequence[Job], limit: int) -> Iterator[str]:
    for agent, count in Counter(job.agent for job in jobs).most_common():
        own = [job for job in jobs if job.agent == agent]
        systems = Counter(" and ".join(job.systems) for job in own)
        where = ", ".join(f"{number:,} in {name}" for name, number in systems.most_common())
        yield f"{agent.removeprefix('agent:')}: {count_of(count, 'change')} ({where})"
        yield from _job_lines(own, limit)
        yield ""


def _job_lines(jobs: Sequence[Job], limit: int) -> Iterator[str]:
    for job in jobs[:limit]:
        plan = f", a plan of {job.call_count:,} calls" if job.call_count > 1 else ""
        line = f'  {format_timestamp(job.at_ms)}  {job.command_id}  "{job.title}"{plan}'
        if job.section is not Section.CHANGED:
            line += f" by {job.agent.removeprefix('agent:')}"
        yield line if job.outcome == "SUCCESS" else f"{line} ({job.outcome.removeprefix('SUCCESS, ')})"
    if len(jobs) > limit:
        yield f"  and {len(jobs) - limit:,} more. Raise --limit to see them."


def _job_json(job: Job) -> dict[str, Any]:
    return {
        "command_id": job.command_id,
        "at": format_timestamp(job.at_ms),
        "agent": job.agent,
        "systems": list(job.systems),
        "title": job.title,
        "calls": job.call_count,
        "outcome": job.outcome,
    }
