"""`remit intent new`, `check` and `test`: commands for the authors of intents. None of them opens the journal."""

import asyncio
import logging
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stdout
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer
from rich.console import RenderableType

from _remit import files
from execution.text.plurals import list_first
from server.cli.help_text import new_command_group
from server.cli.options import HomeOption, JsonOption, with_home
from server.cli.output import Output, pluralize, render_table, text_block, text_line
from server.configuration.loader import load_config
from server.exits import ExitCode

if TYPE_CHECKING:
    from server.setup.authoring.fault_test import ScenarioReport

ARGUMENTS_BYTES_MAX: Final = 1024 * 1024
_COUNTED_FROM: Final = (
    "Effects are counted from the system's responses and your lookups; ? means that these cannot tell. Side effects "
    "that neither shows, such as a stock level or an SDK's own retry, are seen only by --count."
)
intent = new_command_group("Create, validate and test your own intents.")
NameArgument = Annotated[str, typer.Argument(help="Name of the intent. Agents get the tool propose_NAME.")]
_EFFECTS: Final = {
    "compensable": "Remit rolls this step back if the command fails before its point of no return.",
    "compensation": "The write that rolls a step back.",
    "pivot": "The point of no return. Once this step has succeeded, Remit rolls nothing back by itself.",
    "retryable": "Remit retries this step if it fails, and does not roll it back.",
    "irreversible": "This step cannot be taken back, like a message that was sent.",
}


def register(app: typer.Typer) -> None:
    """Add these commands."""
    app.add_typer(intent, name="intent")


@intent.command("new")
def new(
    name: NameArgument,
    python: Annotated[bool, typer.Option("--python", help="Write Python instead of TOML.")] = False,
    url: Annotated[str | None, typer.Option(help="Base URL of a test instance of the HTTP API.")] = None,
    mcp: Annotated[
        str | None, typer.Option(metavar="COMMAND|URL", help="The MCP server whose tools become the steps.")
    ] = None,
    tool: Annotated[list[str] | None, typer.Option(help="A tool that becomes a step. Repeatable.")] = None,
    env: Annotated[list[str] | None, typer.Option(help="Variable that the MCP command needs. Repeatable.")] = None,
    bearer_env: Annotated[str | None, typer.Option(help="Variable with a bearer token for the MCP URL.")] = None,
    out: Annotated[Path | None, typer.Option(help="File to write (default: in the home's intents folder).")] = None,
    enable: Annotated[bool, typer.Option("--enable", help="Add the intent and a test place to remit.toml.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Write a skeleton for an HTTP API, for Python, or for tools of an MCP server."""
    from server.setup.authoring import skeletons, workspace

    workspace.check_name(name)
    if sum((python, url is not None, mcp is not None)) > 1:
        raise workspace.usage_error("--python, --url and --mcp exclude each other.", "Use one of them.")
    if mcp is None and (tool or env or bearer_env):
        raise workspace.usage_error("--tool, --env and --bearer-env need a server.", "Add --mcp COMMAND or --mcp URL.")
    if url is not None:
        workspace.check_address("--url", url)
    config = load_config(home) if enable or home or not out else None
    if mcp is not None:
        skeleton = workspace.skeleton_from_server(config, name, mcp, tool or (), env or (), bearer_env)
    elif python or (out and out.suffix == ".py" and not url):
        skeleton = skeletons.python_skeleton(name)
    else:
        skeleton = skeletons.http_skeleton(name, url)
    file = str(out.absolute()) if out else f"intents/{name}{skeleton.suffix}"
    path, section = config.path(file) if config else Path(file), skeleton.config_section_lines(name, file)
    made = workspace.write_skeleton(name, skeleton, path, enable_in=config if enable else None, file=file)
    command = workspace.sample_command(made, "test")
    Output(as_json).show(
        {"file": path, "enabled": enable, "section": section, "notes": skeleton.notes, "test_command": command},
        text_line(f"Wrote {path}.", "bold"),
        text_block(f"{'Added' if enable else 'To enable it, add'} this to remit.toml:\n\n{section}"),
        *map(text_line, skeleton.notes),
        text_block(with_home(f"Validate it with `remit intent check {name}`.\nTest it with `{command}`.", home)),
    )


@intent.command("check")
def check(
    targets: Annotated[list[str] | None, typer.Argument(help="Intent names or files (default: all enabled).")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    arguments: Annotated[
        str | None,
        typer.Option(metavar="JSON|FILE", help="Try the reads of one intent or SERVER.TOOL with these arguments."),
    ] = None,
    place: Annotated[
        str | None, typer.Option(help="With --arguments: the place to read, if there are several.")
    ] = None,
) -> int:
    """Validate intents, their settings and the sites' steps, or try one intent's reads.

    Only --arguments contacts a system. It shows the page that an approver would get, and writes nothing.
    """
    from server.setup.authoring import workspace

    if arguments is not None or place is not None:
        return _try_reads(targets or (), arguments, place, home, Output(as_json))
    described = [
        workspace.describe_intent(home, target) for target in targets or workspace.all_intent_names(load_config(home))
    ]
    shown: list[RenderableType] = []
    for each in described:
        if each["valid"]:
            rows = [(step["name"], step["effect"], step["after_lost_response"]) for step in each["steps"]]
            shown += [text_line(f"{each['name']} is valid. Places: {', '.join(each['places']) or 'none'}.", "bold")]
            shown += [render_table(("step", "effect", "after a lost response"), rows)]
            shown += [text_line(f"warning: {warning}", "yellow") for warning in each["warnings"]]
        else:
            shown += [text_line(f"error: {each['error']['message'].rstrip('.')}. {each['error']['fix']}", "red")]
        shown += [text_line("")]
    shown += _effect_legend(described)
    valid = all(each["valid"] for each in described)
    added = _added_steps(home) if valid and not targets else []
    for step in added:
        said = f"The step {step['name']} of {step['site']} runs {step['intent']} after: {', '.join(step['on'])}."
        shown += [text_line(said, "bold"), text_line("")]
    document = {"valid": valid, "intents": described, **({"added_steps": added} if added else {})}
    Output(as_json).show(document, *shown[:-1])
    return ExitCode.OK if valid else ExitCode.FAILED


def _effect_legend(described: list[dict[str, Any]]) -> list[RenderableType]:
    """Explain the effects that the tables name. They are the values of `effect` in an intent's file."""
    named = {step["effect"] for each in described for step in each.get("steps", ())}
    lines = [text_line(f"{effect}: {meaning}", "dim") for effect, meaning in _EFFECTS.items() if effect in named]
    return [*lines, text_line("")] if lines else []


def _added_steps(home: Path | None) -> list[dict[str, Any]]:
    """Describe the steps that follow the sites' publications. Raises ConfigError if one is invalid."""
    from server.intents.registry import build_catalog

    config = load_config(home)
    if not any(site.steps for site in config.settings.site.values()):
        return []
    return [
        {"site": site, "name": step.name, "intent": step.intent.removeprefix("propose_"), "on": list(step.occasions)}
        for site, steps in build_catalog(config).added_steps.by_site.items()
        for step in steps
    ]


def _try_reads(
    targets: Sequence[str], arguments: str | None, place: str | None, home: Path | None, output: Output
) -> int:
    from server.cli.wrap.trial import show_trial
    from server.setup.authoring.trial import try_intent
    from server.setup.authoring.workspace import usage_error

    if len(targets) != 1 or not arguments:
        fix = "Run `remit intent check NAME --arguments JSON`, with SERVER.TOOL as the name of a wrapped tool."
        raise usage_error("To try reads, name one intent and give its arguments.", fix)
    with _silence_output():
        report = asyncio.run(try_intent(load_config(home), targets[0], place, _given_arguments(arguments)))
    show_trial(report, output)
    return ExitCode.FAILED if report.problems else ExitCode.OK


def _given_arguments(option: str) -> dict[str, Any]:
    """The option is JSON, or names a file with JSON."""
    from server.setup.authoring.fixtures import json_object

    if option.lstrip().startswith(("{", "[")):
        return json_object(option, "--arguments")
    return json_object(files.read_text(Path(option), bytes_max=ARGUMENTS_BYTES_MAX), option)


@intent.command("test")
def run_test(
    name: NameArgument,
    place: Annotated[
        str | None, typer.Option(help="The test system: the PLACE of [intent.NAME.PLACE] in remit.toml. Required.")
    ] = None,
    arguments: Annotated[
        str | None, typer.Option(metavar="JSON|FILE", help="The arguments. {id} is unique in each scenario.")
    ] = None,
    setup: Annotated[
        str | None, typer.Option(help="Command that prepares a scenario and prints arguments.", metavar="COMMAND")
    ] = None,
    count: Annotated[
        str | None, typer.Option(help="Command that prints the system's own counts as JSON.", metavar="COMMAND")
    ] = None,
    only: Annotated[
        list[str] | None, typer.Option(help="Run this step, fault or STEP:FAULT. Repeatable.", metavar="STEP")
    ] = None,
    skip: Annotated[
        list[str] | None, typer.Option(help="Omit this step, fault or STEP:FAULT. Repeatable.", metavar="STEP")
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> int:
    """Run an intent against a test system with faults at every step, and count the effects.

    This makes real writes without approval and does not clean up. The exit code is 1 if a scenario fails, and 7 if
    safety depends on something that could not be counted.
    """
    from server.observability.logs import start_logging
    from server.setup.authoring import workspace
    from server.setup.authoring.fault_test import FaultTest, overall_result, select_scenarios
    from server.setup.authoring.fixtures import Fixtures

    config, output = load_config(home), Output(as_json)
    start_logging("warning" if config.log_level == "info" else config.log_level)
    tested, place, settings = workspace.system_under_test(config, name, place)
    if not arguments and not setup:
        fix = f"For example: `{workspace.sample_command(tested, place)}`."
        raise workspace.usage_error("The test needs --arguments or --setup.", fix)
    template = _given_arguments(arguments or "{}")
    test = FaultTest(tested, place, settings, Fixtures(template=template, setup=setup, count=count))
    chosen = select_scenarios(tested, only or (), skip or ())
    reports: list[ScenarioReport] = []

    async def run_scenarios() -> None:
        output.note(f"Running {pluralize(len(chosen), 'scenario')} against [intent.{name}.{place}].")
        async for report in test.run(chosen):
            reports.append(report)
            if sys.stderr.isatty():
                output.note(f"{len(reports)}/{len(chosen)} {report.scenario}: {report.result}")

    with _silence_output():
        asyncio.run(run_scenarios())
    result = overall_result([finding for report in reports for finding in report.findings])
    not_run = [each.name for each in chosen if each.name not in {report.scenario for report in reports}]
    rows = [asdict(report) | {"result": report.result} for report in reports]
    data = {"intent": name, "place": place, "result": result, "scenarios": rows, "not_run": not_run}
    output.show(data | {"limits": _COUNTED_FROM}, _effects_table(reports), *_test_summary_lines(reports, not_run))
    return {"passed": ExitCode.OK, "unproven": ExitCode.UNKNOWN}.get(result, ExitCode.FAILED)


@contextmanager
def _silence_output() -> Iterator[None]:
    """Keep the intent's prints off stdout, omit warnings about injected faults, and log each other warning once."""
    seen = {"answer_lost"}

    def is_new_log_record(record: logging.LogRecord) -> bool:
        new = record.getMessage() not in seen
        seen.add(record.getMessage())
        return new

    loggers = [logging.getLogger(name) for name in ("remit.attempting", "remit.intents")]
    for logger in loggers:
        logger.addFilter(is_new_log_record)
    try:
        with redirect_stdout(sys.stderr):
            yield
    finally:
        for logger in loggers:
            logger.removeFilter(is_new_log_record)


def _effects_table(reports: Sequence[ScenarioReport]) -> RenderableType:
    counters = dict.fromkeys(name for report in reports for name in report.counts)
    rows = [
        (
            report.scenario,
            *("?" if count is None else count for count in report.effects.values()),
            *(f"{report.counts.get(name, 0):+}" for name in counters),
            report.state,
            ", ".join(report.rulings) or None,
            report.result,
        )
        for report in reports
    ]
    return render_table(
        ("scenario", *reports[0].effects, *(f"#{name}" for name in counters), "state", "ruling", "result"), rows
    )


def _test_summary_lines(reports: Sequence[ScenarioReport], not_run: Sequence[str]) -> Iterator[RenderableType]:
    seen_in = defaultdict(list)
    for report in reports:
        for finding in report.findings:
            seen_in[finding].append(report.scenario)
    for finding, names in seen_in.items():
        yield text_line(f"\n{finding.level} ({list_first(names, 1)}): {finding.message}")
    yield text_line(f"\n{_COUNTED_FROM}", "dim")
    if any(report.rulings for report in reports):
        yield text_line(
            "A ruling marks a case that needs an operator in production. The test ruled in their place.", "dim"
        )
    if not_run:
        steps = ", ".join(dict.fromkeys(name.partition(":")[0] for name in not_run))
        yield text_line(f"Not tested: {steps}. The run without a fault failed, or these arguments skip the step.")
    results = [report.result for report in reports] + ["not run"] * len(not_run)
    yield text_line(", ".join(f"{results.count(each)} {each}" for each in dict.fromkeys(results)) + ".", "bold")
