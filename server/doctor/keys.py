"""Checks the issuer, client and operator keys, and the token files."""

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from capabilities.errors import CredentialCode, CredentialError, KeyFileError
from capabilities.issuer import RiskClass
from capabilities.jwks import KeySet, load_key_set
from capabilities.keyfile import read_token_file
from capabilities.keys import SigningKey, decode_operator_key, load_client_key, load_operator_key, load_signing_key
from capabilities.token import SKEW_S, TokenVerifier
from execution.ports import Clock, Severity, Symptom
from execution.text.timestamps import format_age
from server.configuration.home_role import has_role
from server.configuration.loader import Config
from server.configuration.policy import risk_minimum_of
from server.configuration.private_files import describe_key_file_error
from server.configuration.roles import OperatorRole
from server.configuration.settings import OperatorSection, Settings
from server.permissions.operators import approvers_of, approvers_within, operators_with_role

KEY_OLD_S: Final = 90 * 86_400.0
TOKENS_LOOKED_AT_MAX: Final = 50


def check_keys(config: Config, clock: Clock) -> Iterator[Symptom]:
    """Check the issuer, the tokens stored in the home, and the operators."""
    try:
        keys = load_key_set(config.path(config.settings.gateway.jwks))
    except KeyFileError as error:
        fix = "Restore the issuer's public key set: without it every token is refused."
        yield _diagnosis_for_error_code("key_set_unusable", describe_key_file_error(error)[0], fix)
        return
    yield Symptom(code="key_set_usable", detail=f"{', '.join(keys.kids)}")
    yield from _check_issuer(config, keys, clock)
    if has_role(config.home, "issuer"):
        yield from _check_clients(config)
    yield from _check_stored_tokens(config, keys, clock)


def operator_symptoms(config: Config) -> Iterator[Symptom]:
    """Check the approving operators."""
    known = config.settings.operator
    if not known:
        fix = "Run `remit keys operator NAME` and add the section it prints. Nothing can be approved until then."
        yield Symptom(code="no_operator", severity=Severity.WARNING, fix=fix)
        return
    broken = [problem for name, section in known.items() for problem in _check_operator(config, name, section)]
    yield from broken
    yield from _check_passkeys_and_limits(config)
    if uncovered := ", ".join(_places_without_approvers(config.settings)):
        fix = "Run `remit people invite NAME --approve`, or extend intents and sites in an [operator.NAME] section."
        yield Symptom(code="too_few_approvers", severity=Severity.WARNING, detail=uncovered, fix=fix)
    if not broken:
        yield Symptom(code="operators_can_approve", detail=", ".join(sorted(known)))


def _check_passkeys_and_limits(config: Config) -> Iterator[Symptom]:
    settings, origin = config.settings, config.settings.console.origin()
    for name, section in settings.operator.items():
        if origin and (section.passkeys or not section.key) and all(p.origin != origin for p in section.passkeys):
            fix = f"Run `remit people invite {name} --add-device`."
            detail = f"{name} has no passkey for {origin}"
            yield Symptom(code="passkey_missing", severity=Severity.WARNING, detail=detail, fix=fix)
        unknown = [each for each in section.intents or () if each.partition(".")[0] not in settings.grants()]
        unknown += [each for each in section.sites or () if each not in settings.places()]
        if unknown:
            fix = f"Correct intents or sites in [operator.{name}]."
            yield Symptom(code="operator_limit_unknown", severity=Severity.WARNING, detail=", ".join(unknown), fix=fix)


def _places_without_approvers(settings: Settings) -> Iterator[str]:
    """Yield the places for which limits leave too few approvers. At high risk, a token's issuer cannot approve."""
    total, issuers = len(approvers_of(settings)), operators_with_role(settings, OperatorRole.ISSUE)
    for grant, places in settings.grants().items():
        for place in places:
            names, least = set(approvers_within(settings, (grant,), (place,))), risk_minimum_of(settings, place, grant)
            besides_issuer = max((len(names - {issuer}) for issuer in issuers), default=len(names))
            enough = besides_issuer >= least.approvals if least.risk is RiskClass.HIGH else bool(names)
            if len(names) < total and not enough:
                yield f"{grant} on {place}"


def _check_issuer(config: Config, keys: KeySet, clock: Clock) -> Iterator[Symptom]:
    section = config.settings.issuer
    if section is None or not has_role(config.home, "issuer"):
        yield Symptom(code="no_issuer_here", detail="tokens are issued elsewhere")
        return
    path = config.path(section.key_file)
    try:
        key = load_signing_key(path)
    except KeyFileError as error:
        fix = "Restore the key file (mode 0600), or remove [issuer] where no tokens are issued."
        yield _diagnosis_for_error_code("issuer_key_unusable", describe_key_file_error(error)[0], fix)
        return
    if not _is_in_key_set(key, keys):
        fix = "Add the issuer's public key to the key set. Until then, its tokens are refused."
        yield _diagnosis_for_error_code("issuer_key_not_in_set", key.kid, fix)
        return
    old_s = clock.now_ms() / 1000 - path.stat().st_mtime
    severity = Severity.NOTE if old_s > KEY_OLD_S else Severity.FINE
    fix = "Run `remit keys rotate` to limit the life of a leaked key." if old_s > KEY_OLD_S else ""
    yield Symptom(code="issuer_key_usable", severity=severity, detail=f"{key.kid}, {format_age(old_s)} old", fix=fix)


def _check_clients(config: Config) -> Iterator[Symptom]:
    """Check the registered clients' keys. The issuer starts only if it can read all of them."""
    for name, section in sorted(config.settings.client.items()):
        if not section.public_key_file:
            continue
        try:
            load_client_key(config.path(section.public_key_file), name)
        except KeyFileError as error:
            fix = "Save the client's public key there (PEM, Ed25519 or P-256, mode 0644), or remove its section."
            yield _diagnosis_for_error_code(
                "client_key_unusable", f"client {name}: {describe_key_file_error(error)[0]}", fix
            )


def _is_in_key_set(key: SigningKey, keys: KeySet) -> bool:
    return (
        keys.find(key.kid) is not None
        and KeySet.of([key.verification_key()]).encode()
        == KeySet.of([found for found in (keys.find(key.kid),) if found is not None]).encode()
    )


def _check_stored_tokens(config: Config, keys: KeySet, clock: Clock) -> Iterator[Symptom]:
    gateway, now_s = config.settings.gateway, clock.now_ms() // 1000
    verifier = TokenVerifier(
        keys=keys,
        issuer=gateway.issuer,
        audience=gateway.audience,
        tenant=gateway.tenant,
        custom=tuple(config.settings.intent),
    )
    lying = sorted((config.home / "tokens").glob("[!.]*"))[:TOKENS_LOOKED_AT_MAX]
    named = config.token_file
    if named is not None and named not in lying:
        lying.append(named)
    for path in lying:
        yield _check_token(verifier, path, now_s, served=path == named)


def _check_token(verifier: TokenVerifier, path: Path, now_s: int, *, served: bool) -> Symptom:
    """Check a token. An invalid one is most severe if a gateway is configured to use it."""
    severity = Severity.WARNING if served else Severity.NOTE
    try:
        capability = verifier.verify(read_token_file(path), now_s)
    except CredentialError as error:
        expired = error.code is CredentialCode.EXPIRED
        issue = f"remit token issue --agent NAME --out {shlex.quote(str(path))}"
        fix = f"Run `{issue}`. Add --watch to renew it automatically."
        if path.with_name(f".{path.name}.decision").exists():
            fix = f"Run `remit up --agent {path.name}`, which renews this token."
        code = "token_expired" if expired else "token_refused"
        return Symptom(code=code, severity=severity, detail=f"{path.name}: {error.code}", fix=fix)
    except KeyFileError as error:
        fix = ". ".join(describe_key_file_error(error))
        return Symptom(code="token_unreadable", severity=severity, detail=f"{path.name}: {error.code}", fix=fix)
    claims = capability.claims
    left_s = claims.exp + SKEW_S - now_s
    return Symptom(code="token_valid", detail=f"{path.name}: {claims.sub}, accepted for another {format_age(left_s)}")


def _check_operator(config: Config, name: str, section: OperatorSection) -> Iterator[Symptom]:
    if not section.key and "passkeys" in section.model_fields_set:
        return
    try:
        public = decode_operator_key(name, section.key)
    except ValueError:
        yield _diagnosis_for_error_code(
            "operator_key_malformed",
            f"[operator.{name}] key",
            "Run `remit keys operator NAME` to create a key and print its configuration.",
        )
        return
    path = config.home / "operators" / f"{name}.pem"
    if not path.exists():
        return
    try:
        held = load_operator_key(path).public_key()
    except KeyFileError as error:
        yield _diagnosis_for_error_code(
            "operator_key_unusable",
            describe_key_file_error(error)[0],
            "Restore the key file (mode 0600), or run `remit keys operator NAME`.",
        )
        return
    if held.encode() != public.encode():
        fix = f"Put {held.encode()} into [operator.{name}], or use the key that is configured there."
        yield _diagnosis_for_error_code("operator_key_differs", f"{path.name} is not the key of [operator.{name}]", fix)


def _diagnosis_for_error_code(code: str, detail: str, fix: str) -> Symptom:
    return Symptom(code=code, severity=Severity.PROBLEM, detail=detail, fix=fix)
