"""Says what to do before `remit service install --isolated`, wherever `remit doctor` recommends that command."""

from __future__ import annotations

import os
from dataclasses import replace

from execution.ports import Symptom
from server.configuration.loader import Config


def with_isolation_steps(symptom: Symptom, config: Config) -> Symptom:
    """Add the steps without which isolation would be refused, or would leave nobody able to approve in the console."""
    if "--isolated" not in symptom.fix:
        return symptom
    from server._isolated.checks import changeable_servers

    steps = []
    if not _is_root() and (servers := changeable_servers(config)):
        listed = ", ".join(f"{name} ({paths[0]})" for name, paths in servers.items())
        steps.append(f"Isolation refuses programs that you can change, so first install these as root: {listed}.")
    if not any(section.passkeys for section in config.settings.operator.values()):
        steps.append("An isolated console needs a passkey, so first create one after `remit login`.")
    return replace(symptom, fix=" ".join([*steps, symptom.fix]))


def _is_root() -> bool:
    """Root can change every program, so listing them would not help."""
    return os.geteuid() == 0
