"""What `remit doctor` reports about a GitHub repository."""

from dataclasses import replace
from typing import Final

from adapters.github.rest import GitHubReader
from execution.ports import Severity, Symptom

APP_NOTE: Final = Symptom(
    code="app_token",
    severity=Severity.NOTE,
    detail="this GitHub App token expires within an hour",
    fix="Replace token_file before the token expires. Remit rereads the file but does not renew the token.",
)
_ADDRESS: Final = "Check url, owner and repo in [github] and that the URL is reachable from this machine."
_GRANT: Final = "Give the token access to this repository, with Contents: read and write."
_FOLLOW_MESSAGE: Final = "Follow GitHub's message. If that takes a new token, save it in token_file of [github]."
_FIXES: Final = {
    "not_authenticated": "Create a new fine-grained token for this repository and save it in token_file of [github].",
    "not_authorised": f"{_GRANT} Its owner must be allowed to push.",
    "not_permitted": _GRANT,
    "base_branch_missing": "Create the branch, or change base_branch in [github].",
    "repository_archived": "Unarchive the repository, or change repo in [github].",
    "repository_empty": "The repository is empty. Push a first commit to its base branch.",
    "repository_moved": "The repository was renamed or transferred. Update owner and repo in [github].",
    "rate_limited": "Wait for GitHub's rate limit to reset, and check what else uses this account.",
}


async def diagnose(reader: GitHubReader, base_branch: str) -> Symptom:
    """Check that versions can be archived, without changing the repository."""
    ready = symptom_for_code(None, reader.full_name, base_branch)
    obstacle = await reader.find_obstacle()
    if obstacle is None:
        obstacle = await reader.try_write()
        if obstacle is None:
            return ready
        if obstacle.code not in _FIXES and not obstacle.message:
            detail = f"{ready.detail}; the token's write permission could not be checked ({obstacle.code})"
            return replace(ready, severity=Severity.NOTE, detail=detail)
    symptom = symptom_for_code(obstacle.code, reader.full_name, base_branch)
    if obstacle.message:
        return replace(symptom, detail=f"{symptom.detail}; GitHub responded: {obstacle.message}", fix=_FOLLOW_MESSAGE)
    return symptom


def symptom_for_code(obstacle: str | None, repository: str, base_branch: str) -> Symptom:
    """Describe the error code `obstacle`. None means that the repository is ready."""
    detail = f"{repository}, base branch {base_branch}"
    if obstacle is None:
        return Symptom(code="repository_ready", detail=detail)
    return Symptom(code=obstacle, severity=Severity.PROBLEM, detail=detail, fix=_FIXES.get(obstacle, _ADDRESS))
