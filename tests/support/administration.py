"""An operator's routine steps: issue a token, approve a command, add settings or another operator."""

from tests.support.desk import Desk
from tests.support.overrides import last_values

PAT = "pat"


async def issue(desk, *options):
    limits = ("--uses", "9", "--open", "9", "--out", str(desk.home / "tokens/writer"))
    issued = await desk.asks(*last_values("token", "issue", "--agent", "writer", *limits, *options))
    assert issued.code == 0, issued.stdout


async def approve(desk, command):
    shown = (await desk.asks("approve", command, "--show")).document
    key = str(desk.home / "operators/olivia.pem")
    assert (await desk.asks("approve", command, "--hash", shown["content_hash"], "--operator-key", key)).code == 0


def configure(office, text):
    office.settings.write_text(f"{office.settings.read_text()}\n{text}\n")


def staffed(desk: Desk, *roles: str, name: str = PAT, aliases: tuple[str, ...] = ()) -> None:
    """Beside the operator of the home, one with these roles."""
    key = desk.staffed(name)
    listed = ", ".join(f'"{role}"' for role in roles)
    named = ", ".join(f'"{alias}"' for alias in aliases)
    with desk.settings.open("a") as file:
        file.write(f'\n[operator.{name}]\nkey = "{key}"\nroles = [{listed}]\naliases = [{named}]\n')
