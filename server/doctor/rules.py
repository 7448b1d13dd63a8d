"""Names what the approval rules in force can do for good."""

from execution.ports import Severity, Symptom
from server.operations.rules.rules import active_rule_risks
from server.operations.rules.tool_risks import describe_tool_risks
from server.runtime.installation import Installation


async def check_rules(at: Installation) -> list[Symptom]:
    """These are only notes, because people sign rules for refunds and comments on purpose."""
    symptoms = []
    for name, risks in (await active_rule_risks(at)).items():
        detail = f'rule "{name}" approves without asking: {" ".join(describe_tool_risks(risks))}'
        fix = f"If that is not intended, run `remit rule revoke {name}`, and sign a rule for fewer tools."
        symptoms.append(Symptom(code="rule_approves_risks", severity=Severity.NOTE, detail=detail, fix=fix))
    return symptoms
