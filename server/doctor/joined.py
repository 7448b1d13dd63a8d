"""Checks a computer that has joined a shared server and has no home."""

from collections.abc import Mapping
from pathlib import Path

from _remit.error_codes import ErrorCode
from _remit.urls import origin_of
from adapters.http.network import DIRECT
from adapters.upstream.calls import SIGN_IN_NEEDED
from execution.ports import Severity, Symptom
from server.doctor.report import CheckResult, DoctorReport
from server.endpoints.connect.joined import JoinedSignIn, open_sign_in


async def check_sign_ins(urls: Mapping[Path, str], *, offline: bool) -> DoctorReport:
    """Check each sign-in file. Unless `offline`, renew its token, which proves that the server still accepts it."""
    results = []
    for file, url in urls.items():
        client = file.stem.rpartition("-")[0]
        subject = f"{client} at {origin_of(url)}" if url else client
        results.append(CheckResult(subject, await _check_sign_in(file, url, offline=offline)))
    return DoctorReport(checked=tuple(results))


def summarize_sign_ins(report: DoctorReport, *, offline: bool) -> str:
    """Return the report's last line."""
    if not report.ok:
        return "A client on this computer cannot use your team's server."
    if offline:
        return "This computer has a saved sign-in. The server was not asked whether it is still valid."
    return "This computer is signed in. To check the server itself, run `remit doctor` there."


async def _check_sign_in(file: Path, url: str, *, offline: bool) -> Symptom:
    saved = JoinedSignIn(file, url, DIRECT).saved()
    if saved is None:
        return _problem("sign_in_unusable", f"{file} is damaged or not private", "Run `remit join` again.")
    ca = Path(saved.options["ca"]) if saved.options.get("ca") else None
    if ca and not ca.is_file():
        return _problem("certificate_missing", str(ca), "Restore the file, or run `remit join` with another --ca.")
    if offline:
        return Symptom(code="sign_in_saved", severity=Severity.FINE)
    sign_in, _ = open_sign_in(file, url, ca, None)
    token = await sign_in.get()
    if token == saved.access_token:
        sign_in.discard()
        token = await sign_in.get()
    if isinstance(token, str):
        return Symptom(code="signed_in", severity=Severity.FINE)
    if token.code == SIGN_IN_NEEDED:
        fix = f"Run `{saved.options.get('command', 'remit join')}`. If you cannot log in, ask your administrator."
        return _problem(ErrorCode.SIGN_IN_NEEDED, "the server no longer accepts this sign-in", fix)
    fix = "Check your network and the server's certificate, or ask your administrator whether Remit is running."
    return _problem("server_unreachable", "the token could not be renewed", fix)


def _problem(code: str, detail: str, fix: str) -> Symptom:
    return Symptom(code=code, severity=Severity.PROBLEM, detail=detail, fix=fix)
