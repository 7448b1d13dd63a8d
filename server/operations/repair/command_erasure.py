"""Erases everything that is attached to one command: its arguments, title, results and the systems' messages."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from _remit.error_codes import ErrorCode
from execution.admin.operations import OperationRefused
from execution.core.calls.attachments import sealed_digest
from execution.core.command import Command, SagaState
from execution.core.plans.groups import call_link_of, link_of
from execution.core.plans.selection import Selected, selection_digest
from execution.store.commands import artifacts, attachments, given_files, groups, registry
from execution.store.commands.saved_values import saved_value_digests
from execution.store.connection import Connection
from execution.store.objects.agent_writes import possible_work_undos
from execution.store.objects.undone import undos_of
from execution.store.reads import records as read_records
from server.exits import CommandFailed
from server.jobs.journal.archive import ErasureResult, erase_everywhere
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasableDocuments:
    """A command's documents. `related` lists the commands with the same key that still hold their arguments."""

    root_id: str
    digests: tuple[str, ...]
    has_arguments: bool
    related: tuple[str, ...]
    plan_id: str | None = None
    archived_undos: tuple[str, ...] = ()

    def caveats(self) -> list[str]:
        """Describe what the erasure leaves behind."""
        found = [] if self.has_arguments else ["Its arguments and result fields remain: it was not stored as erasable."]
        if self.related:
            found.append(f"These commands have the same key and were not erased: {', '.join(self.related)}.")
        if self.plan_id:
            found.append(f"The title and the other calls of its plan were not erased. For those, erase {self.plan_id}.")
        if self.archived_undos:
            listed = ", ".join(self.archived_undos)
            found.append(f"These archived undos of the agent's work may have copies, and were not erased: {listed}.")
        return found


def erasable_documents(conn: Connection, saga: SagaState) -> ErasableDocuments:
    """Return what can be erased. Raises CommandFailed if there is nothing, or if Remit still needs it."""
    root = saga.root
    digests = attachments.attachment_digests(conn, root.command_id)
    if not digests:
        fix = (
            "Set erasable = true in the intent for its future commands. For an article, erase its artifact:// "
            "references instead."
        )
        raise CommandFailed("not_erasable", f"{root.command_id} was not stored as erasable.", fix)
    _check_not_in_use(root)
    if (link := link_of(root)) is not None:
        plan = registry.load_saga(conn, link.group_id)
        _check_not_in_use(plan.root)
        digests += groups.documents_about_call(plan, link.position)
    for other in groups.commands_erased_with(conn, saga):
        _check_not_in_use(other.root)
        digests += attachments.attachment_digests(conn, other.root.command_id)
    for erased in (saga, *groups.commands_erased_with(conn, saga)):
        digests += _documents_of_undos(conn, erased.root)
    copies, archived_undos = _documents_of_work_undos(conn, root)
    digests += copies
    others = registry.workflow_roots(conn, root.tenant, root.workflow_id)
    kept = {each.command_id for each in others if not artifacts.erased_at_ms(conn, sealed_digest(each.params) or "")}
    return ErasableDocuments(
        root_id=root.command_id,
        digests=tuple(dict.fromkeys(digests)),
        has_arguments=sealed_digest(root.params) is not None,
        related=tuple(sorted(kept - {root.command_id})),
        plan_id=link.group_id if link else None,
        archived_undos=tuple(archived_undos),
    )


def _documents_of_undos(conn: Connection, root: Command) -> Iterator[str]:
    """An undo's diff repeats the command's values, and so does its preview if it was a call of a plan."""
    for undo in undos_of(conn, root):
        _check_not_in_use(undo)
        yield from attachments.attachment_digests(conn, undo.command_id)
        if link := call_link_of(undo):
            yield from groups.documents_about_call(registry.load_saga(conn, link.group_id), link.position)


def _documents_of_work_undos(conn: Connection, root: Command) -> tuple[list[str], list[str]]:
    """Return the documents of the undos of the agent's work that list the command, and the archived undos."""
    digests: list[str] = []
    archived = []
    for undo_id in possible_work_undos(conn, root.tenant, root.principal):
        undo = registry.load_saga(conn, undo_id).root
        selection = selection_digest(undo)
        if not selection or undo_id == root.command_id or artifacts.erased_at_ms(conn, selection):
            continue
        document = groups.load_document(conn, selection)
        if document is None:
            archived.append(undo_id)
            continue
        selected = Selected.of(document)
        writes = [*selected.candidates, *(stay.write for stay in selected.stays)]
        if any(root.command_id in (write.command_id, write.job_id) for write in writes):
            _check_not_in_use(undo)
            digests += [each for each in attachments.attachment_digests(conn, undo_id) if each != selection]
            digests.append(selection)  # last, so that an interrupted erasure finds this undo again
    return digests, archived


def _check_not_in_use(root: Command) -> None:
    if not root.is_terminal or root.human_review_required or root.next_check_at_ms is not None:
        what = f"{root.command_id} is unfinished, in review, or still being checked for late effects."
        raise CommandFailed("artifact_in_use", what, "Wait for it to finish, rule on its reviews, or cancel it.")


async def erase_command(at: Installation, found: ErasableDocuments, *, operator: str, reason: str) -> ErasureResult:
    """Erase the documents from the journal and the archives. Running it again finishes an interrupted erasure."""
    absent = await _erase_documents(at, found.digests, operator, reason)
    return ErasureResult(commands=(found.root_id,), absent=absent)


async def erase_files_of_reads(at: Installation, read_ids: Iterable[str], *, operator: str, reason: str) -> None:
    """Erase the given files that these reads have used. Their arguments must still be stored."""

    def find(conn: Connection) -> list[str]:
        digests = set()
        for read in filter(None, (read_records.load_stored(conn, each) for each in read_ids)):
            for sha256 in given_files.REFERENCE.findall(read.summary().arguments or ""):
                if any(each.principal == read.principal for each in given_files.records_of(conn, read.tenant, sha256)):
                    digests.add(sha256)
        return sorted(digests)

    await _erase_documents(at, await at.store.read(find), operator, reason)


async def erase_content(at: Installation, sha256: str, *, operator: str, reason: str) -> ErasureResult:
    """Erase an artifact, and the copies of its post that were saved for an undo, which could bring it back."""
    erased = await erase_everywhere(at, sha256, operator=operator, reason=reason)
    copies = await at.store.read(lambda conn: _saved_posts(conn, erased.commands))
    await _erase_documents(at, copies, operator, reason)
    return erased


def _saved_posts(conn: Connection, command_ids: Iterable[str]) -> list[str]:
    roots = filter(None, (registry.find(conn, command_id) for command_id in command_ids))
    articles = {(root.tenant, root.workflow_id) for root in roots if root.saga_kind.writes_article}
    versions = [root for article in articles for root in registry.workflow_roots(conn, *article) if root.is_terminal]
    return [digest for root in versions for digest in saved_value_digests(conn, root.command_id)]


async def _erase_documents(at: Installation, digests: Iterable[str], operator: str, reason: str) -> tuple[str, ...]:
    """Return the archives that could not be reached."""
    absent: set[str] = set()
    for sha256 in digests:
        try:
            absent.update((await erase_everywhere(at, sha256, operator=operator, reason=reason)).absent)
        except OperationRefused as error:
            if error.code != ErrorCode.ARTIFACT_ERASED:
                raise
    return tuple(sorted(absent))
