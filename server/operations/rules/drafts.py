"""Builds the terms of a rule for new drafts on WordPress sites."""

from collections.abc import Mapping, Sequence
from typing import Any

from _remit.error_codes import ErrorCode
from capabilities.details import GrantAction
from capabilities.issuer import RiskClass
from execution.policy.approval_rules import RuleTerms
from execution.policy.draft_rules import PUBLISH, signed_version
from server.exits import CommandFailed, ExitCode
from server.runtime.installation import Installation


def draft_terms(at: Installation, intent_name: str, places: Sequence[str], limits: Mapping[str, Any]) -> RuleTerms:
    """Return the terms for these sites, or for all. Raises CommandFailed."""
    if intent_name != PUBLISH:
        raise CommandFailed(
            ErrorCode.USAGE,
            "--drafts, --pictures and --new-tags are for WordPress sites.",
            "Use them with --intent publish, and --place for a site.",
            ExitCode.USAGE,
        )
    if not limits.get("drafts"):
        raise CommandFailed(
            ErrorCode.USAGE,
            "Publishing always needs a person.",
            "Add --drafts to approve only new drafts.",
            ExitCode.USAGE,
        )
    if any(limits.get(name) for name in ("where", "under", "preview", "amount")):
        fix = "Limit it with --count, --per, --for, --agent and --place."
        raise CommandFailed(ErrorCode.USAGE, "A rule for drafts cannot test arguments or facts.", fix, ExitCode.USAGE)
    if limits.get("plans"):
        raise CommandFailed(ErrorCode.USAGE, "A rule for drafts cannot cover plans.", "Remove --plans.", ExitCode.USAGE)
    if not at.config.settings.site:
        raise CommandFailed(
            ErrorCode.USAGE,
            "This home has no WordPress site.",
            "Add one with `remit init --wordpress URL`.",
            ExitCode.USAGE,
        )
    return RuleTerms(
        installation=at.identity.installation,
        tenant=at.tenant,
        definition=_saga_version(at),
        places={site: _site_policy(at, site) for site in places or at.config.settings.site},
        **limits,
    )


def public_effects(terms: RuleTerms) -> list[str]:
    """Say what becomes public without a person under these terms."""
    effects = []
    if terms.pictures:
        effects.append("A draft's pictures stay public by their URLs, although nobody has seen them.")
    if terms.new_tags:
        effects.append("The names of new tags are public at once, although nobody has seen them. No undo removes them.")
    return effects


def are_sites_unchanged(at: Installation, terms: RuleTerms) -> bool:
    """Whether the saga and the sites' settings are as they were when the rule was signed."""
    intent = at.catalog.intents[GrantAction.PUBLISH.action]
    current = {site: intent.policy({"site": site}) for site in terms.places}
    return _saga_version(at) == terms.definition and current == terms.places


def _saga_version(at: Installation) -> int:
    definition = at.catalog.intents[GrantAction.PUBLISH.action].definition
    return signed_version(definition.name, definition.version)


def _site_policy(at: Installation, site: str) -> str:
    sites = at.config.settings.site
    if site not in sites:
        raise CommandFailed(
            ErrorCode.USAGE, f'There is no site "{site}".', f"Use one of: {', '.join(sites)}.", ExitCode.USAGE
        )
    intent = at.catalog.intents[GrantAction.PUBLISH.action]
    if intent.least({"site": site}).risk is RiskClass.HIGH:
        raise CommandFailed(
            ErrorCode.USAGE,
            f'Site "{site}" is high risk, so a person must approve.',
            "Choose other sites with --place.",
            ExitCode.USAGE,
        )
    return intent.policy({"site": site})
