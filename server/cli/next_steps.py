"""Names the next step after `remit init` and `remit up`, for the way in which the home is used.

A home serves pipelines through bots, chats through MCP clients, or both. Until it has one of them, a site could be
meant for either, so both ways are shown. The lines are printed unwrapped, so that their commands can be copied.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from server.exits import CommandFailed
from server.setup.clients.profiles import other_clients_hint

if TYPE_CHECKING:
    from server.configuration.loader import Config


def connected_clients(config: Config) -> list[str]:
    """Return the MCP clients to which `remit wrap --from` or --install has added this home."""
    from server.setup.clients.installed import installed_files
    from server.setup.clients.moved_entries import MovedEntries

    clients = list(installed_files(config.home).values())
    with suppress(CommandFailed):
        clients += [each.place.client for each in MovedEntries.of(config.home).entries]
    return list(dict.fromkeys(client.value for client in clients))


def for_chat(home_option: str) -> list[str]:
    """Return the steps for a new home that has the sandbox or an intent."""
    return ["Next, start Remit and connect your MCP client:", *_client_command(home_option)]


def for_site(site: str, home_option: str) -> list[str]:
    """Return the steps for a site that no agent uses yet."""
    return [
        "Next, to publish from a pipeline, save a bot's credentials and start Remit:",
        f"  {_bot_command(site)}{home_option}",
        f"  remit up{home_option}",
        "With --webhook URL in the first command, Remit posts each outcome to your pipeline.",
        "",
        "Or, to publish from a chat, start Remit and connect your MCP client:",
        *_client_command(home_option),
    ]


def after_start(config: Config, up_command: str) -> list[str]:
    """Return the steps after a `remit up` that named no client."""
    bots = _bots(config)
    clients = connected_clients(config)
    steps = []
    if bots:
        steps.append(f"Next, run your pipeline. Proposals of {', '.join(bots)} that need you appear in the console.")
    if clients:
        opening = "For a chat" if bots else "Next"
        steps.append(
            f"{opening}, restart {' and '.join(clients)}, and ask for a change. You approve it in the console."
        )
    if steps:
        return steps
    if config.settings.site:
        site = next(iter(config.settings.site))
        steps.append(f"To connect a pipeline, run `{_bot_command(site)}` in another terminal.")
    steps.append(f"To connect an MCP client, run `{up_command} --for claude-code --install` in another terminal.")
    return [*steps, other_clients_hint()]


def _bots(config: Config) -> list[str]:
    return sorted(name for name, client in config.settings.client.items() if client.owner)


def _bot_command(site: str) -> str:
    return f"remit bot add nightly --system {site} --unpublish --secret --out ~/nightly.env"


def _client_command(home_option: str) -> list[str]:
    return [f"  remit up --for claude-code --install{home_option}", other_clients_hint()]
