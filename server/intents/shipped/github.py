"""What the two GitHub intents share: their settings, their client, the test of the setup, and a file's diff."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Final

from pydantic import AfterValidator, BaseModel, Field

from adapters.github import CLOUD
from adapters.github.changes import RepositoryChanges
from adapters.github.git_objects import FILE_MODE, TreeEntry
from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import DIFF_FIELD, PreviewData, WarningKind
from execution.intents.model import Context, Result, Secret
from execution.intents.previews.change_results import show_changes
from execution.ports import Severity, Symptom
from server.configuration.loader import Config
from server.intents.declared.models import check_url

SUBMODULE_MODE: Final = "160000"
_MODES: Final = {FILE_MODE: "a plain file", "100755": "executable", "120000": "a link", SUBMODULE_MODE: "a submodule"}
_NOT_ALL_SHOWN: Final = "The diff does not show everything that changes."
_FIXES: Final = {
    "not_authenticated": "Create a new fine-grained token for this repository.",
    "not_authorised": "Check the repository's name. The token needs Contents and Pull requests: read and write.",
    "base_branch_missing": "Name the branch into which pull requests go, with --set base_branch=NAME.",
    "repository_empty": "Push a first commit to the base branch.",
}


def valid_branch(name: str) -> str:
    """Refuse what Git forbids, and names that commands would take for another reference. Raises ValueError."""
    parts = name.split("/")
    is_malformed = ".." in name or any(not part or part[0] in ".-" or part.endswith((".", ".lock")) for part in parts)
    if is_malformed or parts[0].lower() in ("refs", "heads", "tags", "head"):
        raise ValueError("is not a valid branch name")
    return name


def _valid_url(url: str) -> str:
    check_url("url", url, plain_http=False)
    return url


BranchName = Annotated[str, Field(pattern=r"^[A-Za-z0-9._/-]{1,200}$"), AfterValidator(valid_branch)]


class Settings(BaseModel):
    repository: str = Field(pattern=r"^[A-Za-z0-9_-]{1,39}/\.?[A-Za-z0-9_-][A-Za-z0-9._-]{0,99}$")
    token: Secret
    base_branch: BranchName = "main"
    url: Annotated[str, AfterValidator(_valid_url)] = CLOUD


def connect(config: Config, settings: Settings) -> RepositoryChanges:
    token = settings.token.get()
    return RepositoryChanges(settings.url, token, settings.repository, settings.base_branch, config.network())


async def probe(config: Config, settings: Settings) -> tuple[Symptom, ...]:
    """Return a problem unless the token can read the base branch, and its owner may push."""
    repository = connect(config, settings)
    try:
        obstacle = await repository.find_obstacle()
    finally:
        await repository.aclose()
    if obstacle is None:
        return ()
    detail = f"{settings.repository}, branch {settings.base_branch}: {obstacle.code}. {obstacle.message}".strip()
    fix = _FIXES.get(obstacle.code, "Check the repository, the token and the URL.")
    return (Symptom(code=obstacle.code, severity=Severity.PROBLEM, detail=detail, fix=fix),)


@dataclass(frozen=True, slots=True)
class FileVersion:
    """One side of a diff. `text` is None if the content cannot be shown."""

    mode: str
    text: str | None


async def read_version(repository: RepositoryChanges, entry: TreeEntry | None) -> FileVersion | None:
    """Return None if there is no file. A folder that replaces a file is listed by the files in it."""
    if entry is None or entry.is_tree:
        return None
    if entry.mode == SUBMODULE_MODE:
        return FileVersion(entry.mode, f"Commit {entry.sha}")
    return FileVersion(entry.mode, await repository.text(entry.sha))


@dataclass(frozen=True, slots=True, kw_only=True)
class FileDiff:
    path: str
    before: FileVersion | None
    after: FileVersion | None
    destination: str = ""

    @property
    def is_text(self) -> bool:
        return all(side.text is not None for side in (self.before, self.after) if side)

    @property
    def action(self) -> ChangeAction:
        if self.destination:
            return ChangeAction.MOVE
        if self.before is None:
            return ChangeAction.CREATE
        return ChangeAction.DELETE if self.after is None else ChangeAction.CHANGE

    def warnings(self) -> list[str]:
        """Name what the lines of a diff do not show."""
        found = [] if self.is_text else [f"{self.path} is large or is not text, so its content is not shown."]
        earlier_mode = self.before.mode if self.before else FILE_MODE
        if self.after and self.after.mode != earlier_mode:
            found.append(f"{self.destination or self.path} becomes {_MODES.get(self.after.mode, self.after.mode)}.")
        return found

    def change(self) -> Change:
        before, after = (side.text if side and self.is_text else None for side in (self.before, self.after))
        return Change(
            kind="file", name=self.path, action=self.action, before=before, after=after, destination=self.destination
        )


def show_files(
    ctx: Context[Any, Any], diffs: Sequence[FileDiff], fields: dict[str, str], *, unread: int = 0, advice: str
) -> Result:
    """Return a check's result with a diff of each file. `unread` counts further files. `advice` says where all are."""
    changes = [diff.change() for diff in diffs]
    if unread:
        changes.append(Change(kind="file", name="", action=ChangeAction.UNKNOWN, count=unread))
    target = f"{ctx.settings.repository}, branch {ctx.settings.base_branch}"
    listed = ChangeList(tuple(changes), is_complete=not unread, target=target)
    warnings = [warning for diff in diffs for warning in diff.warnings()]
    if unread or "\n… " in show_changes(ctx, listed).data[DIFF_FIELD]:
        warnings.append(f"{_NOT_ALL_SHOWN} {advice}")
    preview = PreviewData.of(fields).with_warning(" ".join(warnings), WarningKind.CAUTION)
    return show_changes(ctx, listed, fields=preview.stored())
