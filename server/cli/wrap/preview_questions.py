"""Asks what only the operator can know: which tools are reads, and which read shows a write. Enter chooses nothing."""

import re
import sys
from collections.abc import Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Final

from server.cli.output import pluralize, render_table, text_line
from server.cli.questions import confirm
from server.cli.wrap.draft import ServerDraft
from server.cli.wrap.overview import excerpt, say, show_on_stderr
from server.cli.wrap.pairs import GROUPS_MAX
from server.cli.wrap.read_offers import call_text, consequences
from server.cli.wrap.review import read_answer
from server.exits import CommandFailed
from server.intents.declared.schema import suggest_spelling
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.pairing.chosen import PairChoice
from server.setup.wrapping.pairing.gaps import Gaps, WriteGroup
from server.setup.wrapping.source import name_list

_READS_MAX: Final = 12
_READS_QUESTION: Final = "Do they all only read? Or type the names of those that do. [y/N]: "
_GROUP_QUESTION: Final = 'Which read shows what they change? Type its number, or "help" for exceptions. [none]: '
_PURPOSE: Final = (
    "The approver will see the response of the read that you choose. A change in it stops the write, so prefer "
    "a read of one object to a list. Counters and times may change, and the page names those."
)
_GROUP_HELP: Final = """\
  2                     Use read 2 for all of these writes.
  2; delete_*=1         Use read 2, but read 1 for the writes that match.
  2; export_note=       Use read 2, but none for that write.
  2(id=from, all=true)  Set an argument of the read to one of the write, a number, true, false or a "text".
  move=get_note(id=to)  Use a read that is not listed, because the write has another name for its argument.
  Enter                 Choose none. You can choose later, with --pair."""


def can_ask() -> bool:
    """A script that pipes in its answers does not expect further questions."""
    return bool(sys.stdin) and sys.stdin.isatty()


def ask_about_unmarked_reads(drafts: Sequence[ServerDraft]) -> None:
    """Ask one question for all servers. A review has already asked for the mode of each tool."""
    offered: list[tuple[ServerDraft, Gaps]] = []
    for draft in drafts:
        gaps = draft.unasked_gaps()
        draft.asked.update(gaps.unmarked_reads)
        if gaps.unmarked_reads and not draft.is_reviewed:
            offered.append((draft, gaps))
    if not offered:
        return

    rows = []
    replacing: list[str] = []
    unclear: list[str] = []
    for draft, gaps in offered:
        prefix = f"{draft.name}." if len(offered) > 1 else ""
        tables = draft.tables()
        rows += [(prefix + name, excerpt(tables[name]["description"])) for name in gaps.unmarked_reads]
        for name in gaps.writes_needing_unmarked:
            (replacing if gaps.surely_replaces(name) else unclear).append(prefix + name)
    servers = ", ".join(draft.name for draft, _ in offered)
    say(f"\n{servers}: These tools look like reads, but the server does not mark them, so they need approval.")
    show_on_stderr(render_table(("tool", "description"), rows))
    if replacing:
        names = name_list(replacing, 20)
        show_on_stderr(text_line(f"Remit needs them to show an approver what these writes replace: {names}."))
    if unclear:
        show_on_stderr(text_line(f"{_unclear(unclear)} With the reads, it can show their objects."))
    say("If you answer yes, agents can call them without approval.")

    confirmed = _confirmed_reads([name for name, _ in rows])
    for draft, _ in offered:
        prefix = f"{draft.name}." if len(offered) > 1 else ""
        for choice in draft.found:
            if prefix + choice.name in confirmed:
                draft.set_mode(choice, "read")


def _unclear(writes: Sequence[str]) -> str:
    return f"Remit cannot tell whether these change existing data: {name_list(writes, 20)}."


def _confirmed_reads(reads: Sequence[str]) -> Sequence[str]:
    while True:
        answer = read_answer(_READS_QUESTION)
        if answer.lower() in ("y", "yes"):
            return reads
        if answer.lower() in ("", "n", "no"):
            return ()
        patterns = answer.replace(",", " ").split()
        unknown = [pattern for pattern in patterns if not any(fnmatchcase(name, pattern) for name in reads)]
        if not unknown:
            return [name for name in reads if any(fnmatchcase(name, pattern) for pattern in patterns)]
        say(f'"{unknown[0]}" is not in the list. {suggest_spelling(unknown[0], reads)}')


def ask_about_pairs_of_each(drafts: Sequence[ServerDraft]) -> None:
    """Each server can take several long questions, so the operator first chooses whether to get those of several."""
    open_drafts = []
    for draft in drafts:
        gaps = draft.unasked_gaps()
        if gaps.off_reads or gaps.groups:
            open_drafts.append(draft)
    if len(open_drafts) > 1:
        servers = ", ".join(draft.name for draft in open_drafts)
        say(f"\n{servers}: Some writes have no preview, unless you choose a read. `remit wrap NAME` asks again later.")
        if not confirm("Choose those reads now?", default=False):
            return
    for draft in open_drafts:
        ask_about_pairs(draft)


def ask_about_pairs(draft: ServerDraft) -> None:
    """Ask once about the reads that are off, and once for each of the most important groups of writes."""
    gaps = draft.unasked_gaps()
    if gaps.off_reads:
        _ask_about_off_reads(draft, gaps.off_reads)
    groups = gaps.groups[:GROUPS_MAX]
    for number, group in enumerate(groups, 1):
        heading = f"\n{draft.name} ({number} of {len(groups)}): No preview yet for {', '.join(group.writes)}."
        show_on_stderr(text_line(heading, "bold"), text_line(_PURPOSE))
        _ask_about_group(draft, group)


def _ask_about_off_reads(draft: ServerDraft, reads: dict[str, str]) -> None:
    say(f"\n{draft.name}: These reads are off, because settings can contain credentials.")
    writes: dict[str, list[str]] = {}
    for write, read in reads.items():
        writes.setdefault(read, []).append(write)
    rows = [(read, ", ".join(names)) for read, names in writes.items()]
    show_on_stderr(render_table(("read", "would show"), rows))
    say(f"Remit needs them for a preview of {pluralize(len(reads), 'write')}.")
    say("Approvers would see their responses, and the journal would keep them. They stay off for agents.")
    _name_consequences(draft, list(reads))
    if confirm("Use them for previews only?", default=False):
        draft.choose([PairChoice(write, read) for write, read in reads.items()])
    draft.asked.update(reads)


def _ask_about_group(draft: ServerDraft, group: WriteGroup) -> None:
    tables = draft.tables()
    for number, read in enumerate(group.reads[:_READS_MAX], 1):
        fits = [fit for fit in group.fits if fit.read.name == read]
        say(f"{number:>3}  {call_text(fits)}")
        for line in (excerpt(tables[read]["description"]), *consequences(fits, number)):
            say(f"       {line}")
    if any(fit.omitted for fit in group.fits):
        say('A VALUE is the name of an argument of the write, a number, true, false or a "text".')
    if further := group.reads[_READS_MAX:]:
        say(f"You can also type the name of another read: {name_list(further, 20)}.")
    if group.unclear:
        say(_unclear(group.unclear))
        say(
            f'If one only adds something, leave it out with "1; {group.unclear[-1]}=", or unrelated edits will stop it.'
        )
    if group.additions:
        names = name_list(group.additions)
        say(f"Left out, only because their names or descriptions suggest that they replace nothing: {names}.")
        say(f'If one does replace something, include it with an answer such as "1; {group.additions[0]}=1".')
    _name_consequences(draft, [*group.writes, *group.additions])
    while (answer := read_answer(_GROUP_QUESTION)).lower() not in ("", "n", "no", "none"):
        if answer.lower() in ("help", "?", "y", "yes"):
            say(_GROUP_HELP)
            continue
        try:
            draft.choose(_choices_in(answer, group))
            break
        except CommandFailed as error:
            say(f"{error.message} {error.fix}")
    draft.asked.update(group.writes)


def _name_consequences(draft: ServerDraft, writes: Sequence[str]) -> None:
    for sentence in draft.rules.consequences(writes):
        say(sentence)


def _choices_in(answer: str, group: WriteGroup) -> list[PairChoice]:
    """A part with a pattern wins over one for the whole group. Raises CommandFailed."""
    general: dict[str, PairChoice] = {}
    specific: dict[str, PairChoice] = {}
    for part in filter(str.strip, re.findall(r'(?:"[^"]*"|[^;])+', answer.strip("'"))):
        if "=" in part.partition("(")[0]:
            choice = PairChoice.parse(part)
            specific |= dict.fromkeys(_matching_writes(choice.patterns, group), choice)
        else:
            general = dict.fromkeys(group.writes, PairChoice.parse(f"*={part}"))
    chosen = {write: choice for write, choice in (general | specific).items() if choice.read}
    return [replace(choice, patterns=write, read=_read_named(choice.read, group)) for write, choice in chosen.items()]


def _matching_writes(patterns: str, group: WriteGroup) -> list[str]:
    names = [*group.writes, *group.additions]
    matching = []
    for pattern in map(str.strip, patterns.split(",")):
        own = [name for name in names if fnmatchcase(name, pattern)]
        if not own:
            raise usage_error(f'"{pattern}" matches none of these writes.', suggest_spelling(pattern, names))
        matching += own
    return matching


def _read_named(typed: str, group: WriteGroup) -> str:
    by_number = {str(number): read for number, read in enumerate(group.reads[:_READS_MAX], 1)}
    if typed.isdigit() and typed not in by_number:
        raise usage_error(f"There is no read {typed}.", f"Type a number from 1 to {len(by_number)}.")
    return by_number.get(typed, typed)


def confirm_outdated_rules(draft: ServerDraft) -> None:
    """Name the approval rules that --pair would end, while the operator can still stop. Raises CommandFailed."""
    changed = draft.changed_tools()
    if not draft.rules.among(changed):
        return
    _name_consequences(draft, changed)
    if not confirm("Continue?", default=False):
        raise CommandFailed("not_confirmed", "Nothing was written.", "Run this again when you are ready.")
