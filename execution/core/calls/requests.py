"""Request IDs, by which a caller says which job a proposal belongs to. `execution.admission.requests` has the rules.

The ID itself is stored with the command's arguments, and is erased and archived with them. Its hash stays in the
journal, so that a retry still finds the command.
"""

import hashlib
from dataclasses import dataclass
from typing import Final

from execution.core.calls.attachments import AGENT_REASON, REQUEST_ID, full_params
from execution.core.command import SagaState
from execution.core.events import length_prefixed

FORMER_PLACE: Final = "former_place"
"""In a subject, the warning that the same key has had an effect in a place that is no longer configured."""
SAME_VALUES_AS: Final = "same_values_as"
"""In a root's parameters and an approval's subject: an earlier command with the same values, of another request."""
CORRECTS: Final = "corrects"
"""In the same places: the request's previous command, which had other values and no effect."""
VALUES_KEYS: Final = "values_keys"
"""In a root's parameters: the `Proposal.values_key` of the call, or of each call of a plan."""
NORMAL_KEYS: Final = "normal_keys"
"""In a root's parameters: likewise, each `Plan.normal_key`."""
SAME_REQUEST: Final = "same_request"
"""In a root's parameters: the agent's other earlier commands and plans with this request ID, newest first."""
FOLLOWS: Final = "follows"
"""In a root's parameters: an earlier command of the request that may have had an effect with the same tool."""
REQUEST_FIELDS: Final = (REQUEST_ID, SAME_VALUES_AS, CORRECTS)
"""The parameters that an approval's subject repeats."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NamedRequest:
    """The request of a proposal. A call of a plan has only the plan's `key`."""

    key: str
    request_id: str = ""
    tool: str | None = None

    @staticmethod
    def of(tenant: str, tool: str, request_id: str) -> NamedRequest:
        """Return the request that an agent names in a call of this tool."""
        return NamedRequest(key=request_key(tenant, request_id), request_id=request_id, tool=tool)


def request_key(tenant: str, request_id: str) -> str:
    """Return the hash under which the journal knows a request ID."""
    storable = request_id.encode(errors="replace").decode()  # an operator can search for any bytes
    return hashlib.sha256(length_prefixed(tenant, storable)).hexdigest()[:40]


def request_id_of(saga: SagaState) -> str | None:
    """Return the command's request ID, or None if it has none or its arguments were erased or archived."""
    return full_params(saga).get(REQUEST_ID)


def reason_of(saga: SagaState) -> str | None:
    """Return the reason that the agent gave, under the same conditions."""
    return full_params(saga).get(AGENT_REASON)
