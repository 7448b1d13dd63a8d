"""Lays out the help: groups the commands by task, describes options in ordinary words, and adds examples.

Capitalized words in the examples are placeholders: COMMAND is an ID from `remit ls`, REVIEW from `remit review ls`.
"""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, ClassVar, Final

import typer
from typer.core import TyperCommand, TyperGroup

from server.cli.index import _EVERYDAY, SECTIONS

if TYPE_CHECKING:
    from server.cli.typer_internals import Command, Context, HelpFormatter

WANTED: Final[Mapping[str, tuple[str, ...]]] = {title: tuple(names) for title, names in SECTIONS.items()}

EXAMPLES: Final = """\
demo --keep demo-home
demo order
demo provisioning
init --wordpress https://blog.example.org
init --wordpress blog.example.org --user anna --password-file ~/password.txt
init --home ~/sandbox --operator anna
init --intent branch.toml --set repository=/srv/app
wrap files -- npx -y @modelcontextprotocol/server-filesystem /srv/notes
wrap tracker --url https://mcp.example.org/mcp --bearer-env TRACKER_TOKEN
wrap shop --database postgresql://owner@db.example.org/shop
wrap shop --database mysql://owner@db.example.org/shop --leave-out payment
wrap shop --database postgresql://owner@db.example.org/shop --maintenance
wrap app --database app.db --read-only
wrap crm --openapi crm.json --url https://api.example.org --bearer-env CRM_KEY
wrap prod --kubernetes --namespace shop
wrap cloudflare
wrap indexnow --set site=https://example.com --set key_env=INDEXNOW_KEY --yes
wrap files --off move_file --yes
wrap --from claude-desktop --yes
wrap --from .mcp.json github
unwrap files
sign-in tracker
up
up --for claude-code --install
up --new-access --days 90
up --url https://remit.example.org --slack -
call
call query_shop_sql '{"arguments": {"sql": "SELECT count(*) FROM customer"}}'
call propose_files_create_directory '{"arguments": {"path": "/srv/notes/2030"}}'
call query_command_status --token-file ~/anna.token
call propose_shop_sql @carts.json --bot carts --key-file ~/carts.key --cron 03:00
service install
service install --isolated
service restart
service stop
service status
service uninstall
serve --http
token issue --agent writer --site blog --uses 5 --open 5 --for claude-code
token issue --agent analyst --system shop --read-only --out ~/analyst.token
token issue --agent anna --query-only --any --out ~/anna.token
token header ~/.local/share/remit/home/tokens/writer
token inspect ~/.local/share/remit/home/tokens/writer
token ls
revoke token TOKEN --reason "it was pasted into a chat"
console
notify test team
export-home gateway gateway-home
ls --limit 50
ls --articles --site blog
status COMMAND
status COMMAND --bundle help.tar.gz
why COMMAND
watch COMMAND --timeout 60s
watch --all
journal COMMAND
acts --limit 20
approvals --since 90d --csv
history customer 41
history Deployment shop/web
history customer 42 --since 30d --csv
reads
reads --search customer
reads --search ann@example.com --erase
download COMMAND --out orders.csv
preview publish proposal.json --content article.md
preview propose refund arguments.json
preview withdraw COMMAND
preview repeat COMMAND
preview show COMMAND
card SEO_ARTICLE_PUBLISH
approve COMMAND
approve COMMAND --show
approve COMMAND --allow-hour --under /srv/app
approve COMMAND --allow-similar
approve COMMAND --hash HASH --operator-key anna.pem
approve --many --access ACCESS
request-changes COMMAND --comment "Make it 15 percent"
reject COMMAND --because factual_error --reason "the figures are out of date"
unapprove COMMAND --reason "the lawyer has not read it"
review ls
review show REVIEW --look
review take REVIEW
review assign REVIEW anna
review rule REVIEW continue --reason "the site is up again"
review rule --kind OUTCOME_UNKNOWN --as present --older-than 1h --dry-run
reports add gone --about COMMAND --note "the page returns 404"
reports ls --unmatched
freeze on --scope site:blog --reason "the site is moving"
freeze on --all --reason "something is wrong"
freeze off --scope site:blog
freeze ls
hold COMMAND --reason "the author wants to look again"
resume COMMAND
cancel COMMAND --reason "no longer needed"
withdraw COMMAND --reason "the figures are wrong"
undo COMMAND
undo COMMAND --row 'orders 17' --row 'orders 23'
undo --agent writer --since 12h
repeat COMMAND --reason "the image is there now"
access open --agent writer --site blog --days 30 --evidence "ticket OPS-142"
access ls
access show ACCESS
access close ACCESS
access exclude crm
access include crm --agent support
rule add small --intent refund --amount cents --total 50000 --where currency=EUR
rule add few --intent refund --count 20 --per 1h
rule add contact --intent shop.sql --count 100 --fact statements=update --fact tables=customer \
--fact columns=customer.email,customer.phone --fact rows=1..5
rule add scale --intent prod.patch --count 20 --fact action=change --fact kind=Deployment --fact namespace=shop \
--any name --fact fields=spec.replicas --fact replicas=1..10
rule add old-carts --from COMMAND --agent carts --for 90d
rule ls
rule revoke small --reason "the campaign has ended"
reauthorize COMMAND --for 12h --reason "the site was down all night"
revoke agent writer --reason "it writes nonsense"
revoke key KID --reason "the laptop was stolen"
reinstate agent writer
keys ls
keys rotate
keys retire KID --now
keys operator ben
join https://remit.example.org --for claude-code
people invite ann ben --system shop
people invite carla --approve
people invite dana --approve --role repair
people invite ann --add-device
people confirm ann CODE ben CODE
people set ann --no-approve --system shop
people rules all
people ls
people ls --passkeys
people remove ann
people remove carla --passkey CODE
people add-phone
people passkey-only
people self-approval staging
people two-approvers shop --deleted-rows 100
people emergency ann
people confirm-restore
bot add nightly --system blog --unpublish --secret --out nightly.env
bot add nightly --owner ann --system shop --until 90d
bot add tickets --system shop --secret --webhook https://example.org/hook
bot ls
bot set nightly --open 800
bot secret tickets --overlap 1h
bot renew nightly --until 90d
bot remove nightly
webhook set nightly https://example.org/hook
webhook ls
webhook test nightly
webhook remove nightly
sso setup https://id.example.org --client-id remit --use staff=shop
sso setup --approve dba=shop --lapse-after 4h
sso group analysts --system shop --read-only
sso status
sso confirm ann CODE
sso unlink ann
sso off
worker
workers --json
connect https://remit.example.org/mcp --token-file ~/writer.token
issuer
router
sandbox
doctor
doctor --offline
audit --since 7d
verify
checkpoint
checkpoint prove COMMAND --out proof.json
checkpoint check proof.json --key journal.pub
archive --older-than 180d
archive restore COMMAND
clock
give prices.csv
give prices.xlsx --to writer
artifact put picture.png
artifact get REF --out article.md
artifact search ann@example.com
artifact erase REF --reason "data deletion request" --yes
backup /mnt/backups
restore remit-backup.tar.gz --home restored-home
restore remit-backup.tar.gz --replace
upgrade --check
migrate
move-to-postgresql postgresql://remit@db.example.com/remit
move-site blog https://www.example.org
confirm-move --reason "moved to the new server"
version
completion bash
login
intent new ticket --python --enable
intent new branch --mcp "mcp-server-git --repository /srv/test" --tool git_create_branch
intent check
intent check refund.toml
intent check tracker.update_issue --arguments '{"id": 2, "state": "closed"}'
intent test ticket --place test --arguments '{"record_id": "test-{id}", "text": "Hello"}'
intent test refund --place staging --setup ./new-order --count ./count-refunds
simulate --seeds 100 --world all
prove
""".splitlines()

_ALL_COMMANDS: Final = "all commands"
"""The context object that selects the complete list."""
_NEVER_CUT: Final = 1_000
_WHERE_TO_START: Final = """\
\b
To start, run one of these. Each prints the next step.
  remit init --wordpress URL       Publish articles from a pipeline or a chat.
  remit wrap NAME --database URL   Change a database from a chat.
  remit wrap --from CLIENT         Wrap the MCP servers that you have.

\b
`remit COMMAND --help` shows options and examples.
`remit help --all` lists every command."""


_ALIASES: Final = {
    "list": ("ls",),
    "view": ("show", "status"),
    "show": ("status",),
    "logs": ("journal",),
}
_STRICT_COMMANDS: Final = frozenset(
    {
        *SECTIONS["Approve and repair"],
        *SECTIONS["Manage access"],
        *("token", "login", "up", "service", "wrap", "unwrap", "restore", "confirm-move"),
    }
)
_READING_SUBCOMMANDS: Final = frozenset({"ls", "show", "status", "inspect", "header"})


class _PlainCommand(TyperCommand):
    """A command whose help uses ordinary words. `with_sections` also groups its options."""

    sections: ClassVar[Mapping[str, str]] = {}

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        typed = list(args)  # parsing empties the list
        remaining = super().parse_args(ctx, args)
        if _grants_stops_or_undoes(_command_names(ctx)) and not ctx.resilient_parsing:
            from server.cli.repeated_options import refuse_repeated_options

            refuse_repeated_options(self, ctx, typed)
        return remaining

    def collect_usage_pieces(self, ctx: Context) -> list[str]:
        from server.cli.help.parameters import usage_of_arguments, visible

        return ["[OPTIONS]", *usage_of_arguments(visible(self.params))]

    def format_options(self, ctx: Context, formatter: HelpFormatter) -> None:
        _write_parameters(self, self.sections, ctx, formatter)


def _grants_stops_or_undoes(names: list[str]) -> bool:
    """Whether the command with these words refuses two values for an option that takes one."""
    return bool(names) and names[0] in _STRICT_COMMANDS and _READING_SUBCOMMANDS.isdisjoint(names[1:])


def _command_names(ctx: Context) -> list[str]:
    """Return the words that name the running command, without `remit`."""
    return [] if ctx.parent is None else [*_command_names(ctx.parent), ctx.command.name or ""]


def with_sections(flags_by_heading: Mapping[str, str]) -> type[TyperCommand]:
    """Return the `cls` of a command with many options. A heading's flags are separated by spaces."""

    class CommandWithSections(_PlainCommand):
        sections = flags_by_heading

    return CommandWithSections


def _write_parameters(command: Command, sections: Mapping[str, str], ctx: Context, formatter: HelpFormatter) -> None:
    from server.cli.help.parameters import rows_by_section, visible

    for heading, rows in rows_by_section(visible(command.get_params(ctx)), sections).items():
        with formatter.section(heading):
            formatter.write_dl([(row.usage, row.meaning) for row in rows])


class CommandGroup(TyperGroup):
    """A command group that accepts aliases, and whose help does not truncate the command summaries."""

    def resolve_command_alias(self, typed: str) -> str:
        """Return the command of this group that `typed` stands for, or `typed` if there is none."""
        return next((name for name in (typed, *_ALIASES.get(typed, ())) if name in self.commands), typed)

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, Command | None, list[str]]:
        return super().resolve_command(ctx, [self.resolve_command_alias(args[0]), *args[1:]])

    def format_options(self, ctx: Context, formatter: HelpFormatter) -> None:
        _write_parameters(self, {}, ctx, formatter)
        self.format_commands(ctx, formatter)

    def format_commands(self, ctx: Context, formatter: HelpFormatter) -> None:
        """List the commands in sections by task."""
        top_level = WANTED if ctx.obj == _ALL_COMMANDS else _EVERYDAY
        offered = tuple(name for name, command in self.commands.items() if not command.hidden)
        sections = top_level if ctx.parent is None else {"Commands": offered}
        for wanted, names in sections.items():
            with formatter.section(wanted):
                said = [(name, self.commands[name].get_short_help_str(_NEVER_CUT)) for name in names]
                formatter.write_dl(said)


def new_command_group(help: str, *, alone: bool = False) -> typer.Typer:
    """Create a command group. With `alone`, it also runs without a subcommand."""
    return typer.Typer(cls=CommandGroup, help=help, no_args_is_help=not alone, invoke_without_command=alone)


def parser_with_examples(app: typer.Typer) -> Command:
    """Build the parser and add examples to each command's help."""
    _use_plain_help(app)
    root = typer.main.get_command(app)
    for words, verb in walk_commands(root):
        shown = [f"  remit {line}" for line in EXAMPLES if f"{line} ".startswith(f"{words} ")]
        verb.epilog = "\n".join(("\b", "Example:" if len(shown) == 1 else "Examples:", *shown))
    root.epilog = _WHERE_TO_START
    return root


def _use_plain_help(app: typer.Typer) -> None:
    for command in app.registered_commands:
        if command.cls in (None, TyperCommand):
            command.cls = _PlainCommand
    for group in app.registered_groups:
        assert group.typer_instance is not None, "add_typer sets it"
        _use_plain_help(group.typer_instance)


def walk_commands(verb: Command, words: str = "") -> Iterator[tuple[str, Command]]:
    """Yield every subcommand, recursively, with its full name."""
    for name, inner in getattr(verb, "commands", {}).items():
        yield f"{words}{name}", inner
        yield from walk_commands(inner, f"{words}{name} ")
