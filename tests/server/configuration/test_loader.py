"""Configuration errors name the file, the key and what to do; secrets come from private files or the environment."""

import os
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from capabilities.issuer import RiskClass
from execution.core.windows import OneOffPeriod
from server.configuration.loader import ConfigError, load_config, parse_settings
from server.configuration.policy import risk_minimum_of
from server.configuration.windows import parse_windows
from server.intents.ports import configured_bounds, configured_secrets, github_adapter, make_tables
from server.intents.registry import publish_settings
from tests.repo.tree import ROOT

MINIMAL = """
[installation]
id = "inst_01kb9zq3m4n5p6q7r8s9t0v1w2"
[gateway]
issuer = "https://issuer.example"
audience = "https://gateway.example"
tenant = "acme"
"""
SITE = MINIMAL + '[site.blog]\nurl = "https://blog.example"\nuser = "remit"\n'


def home_with(folder: Path, text: str) -> Path:
    (folder / "remit.toml").write_text(text)
    return folder


def complaint(text: str) -> ConfigError:
    with pytest.raises(ConfigError) as caught:
        parse_settings(text, Path("remit.toml"))
    return caught.value


@pytest.mark.parametrize(
    ("text", "where", "fix"),
    [
        (SITE + "max_runs = 3", "site.blog.max_runs", "max_run_s"),
        (MINIMAL + "[sites]", "sites", "site"),
        (SITE + "[site.blog.require]\ntitel = true", "site.blog.require.titel", "title"),
        (MINIMAL + '[mail]\nhost = "h"\nsendr = "s"', "mail.sendr", "sender"),
        (MINIMAL + "[engine]\ntimescale = 2", "engine.timescale", "time_scale"),
    ],
)
def test_an_unknown_key_is_refused_with_the_nearest_known_one(text: str, where: str, fix: str) -> None:
    error = complaint(text)
    assert error.where == f"remit.toml, {where}"
    assert f"`{fix}`" in error.fix


def test_unknown_time_zone_is_rejected_with_its_key() -> None:
    assert complaint(SITE + 'timezone = "Europe/Atlantis"').where == "remit.toml, site.blog.timezone"
    assert parse_settings(SITE + 'timezone = "Europe/Berlin"', Path("remit.toml")).site["blog"].timezone


WINDOW = '\n[[window]]\nfrom = "22:00"\nuntil = "06:00"\nzone = "UTC"\n\n'


@pytest.mark.behaviour("window.refused")
@pytest.mark.parametrize(
    ("lines", "key", "problem"),
    [
        ('from = "Fri 16:00"\nuntil = "Mon 25:00"', "until", '"Mon 25:00" is not a valid time'),
        ('from = "Fry 16:00"\nuntil = "Mon 08:00"', "from", '"Fry" is not a weekday'),
        ('from = "Fri 16:00"\nuntil = "08:00"', "until", "only one of `from` and `until` has a weekday"),
        ('from = "Fri 16:00"\nuntil = "Fri 16:00"', "until", "the window would never end"),
        ('from = "2026-12-24T18:00"\nuntil = "Mon 08:00"', "until", "only one of `from` and `until` is a date"),
        ('from = "2026-12-24T18:00"\nuntil = "2026-12-24T17:00"', "until", "the window ends before it begins"),
        ("from = 2026-12-24\nuntil = 2026-12-27", "from", '"2026-12-24" is not a valid time'),  # is the 27th in it?
        ('from = "2027-03-28T02:30"\nuntil = "2027-03-29T00:00"', "from", "skips that time"),
        ('from = "22:00"\nuntil = "06:00"\nsite = "shop"', "site", "site shop does not exist"),
        ('from = "22:00"\nuntil = "06:00"\nsystem = "fax"', "system", "Input should be"),
        ('from = "22:00"\nuntill = "06:00"', "untill", "unknown key"),
        ('from = "22:00"', "until", "this key is missing"),
    ],
)
def test_an_unusable_freeze_window_is_refused_with_its_line(lines: str, key: str, problem: str) -> None:
    error = complaint(f'{SITE}{WINDOW}[[window]]\nzone = "Europe/Berlin"\n{lines}\n')
    assert error.where == f"remit.toml, line {len((SITE + WINDOW).splitlines()) + 1}, window.{key}"
    assert problem in error.problem


def test_freeze_windows_covering_the_whole_week_are_rejected() -> None:
    day = '[[window]]\nfrom = "06:00"\nuntil = "22:00"\nzone = "UTC"\n'
    assert "for blog cover the whole week" in complaint(SITE + WINDOW + day).problem
    assert parse_settings(SITE + WINDOW + day + 'system = "mail"\n', Path("remit.toml")).window


def test_freeze_window_accepts_native_toml_datetimes() -> None:
    lines = "from = 2026-12-24T18:00:00\nuntil = 2026-12-27T08:00:00+01:00"
    settings = parse_settings(f'{SITE}[[window]]\nzone = "Europe/Berlin"\n{lines}\n', Path("remit.toml"))
    (window,) = parse_windows(settings).every
    assert window.when == OneOffPeriod(
        begins=datetime(2026, 12, 24, 17, tzinfo=UTC), ends=datetime(2026, 12, 27, 7, tzinfo=UTC)
    )


OLIVIA = '[operator.olivia]\nkey = "ed25519:x"\n'
PAT = '[operator.pat]\nkey = "ed25519:y"\nroles = ["approve"]\n'


@pytest.mark.behaviour("policy.risk")
@pytest.mark.parametrize("lines", [('risk = "high"\n', ""), ("", '[policy]\npublish = "high"\n')])
def test_risk_class_with_too_few_approvers_is_rejected(lines: tuple[str, str]) -> None:
    text = "".join((SITE, *lines, OLIVIA))
    assert "too few operators can approve proposals for blog" in complaint(text).problem
    settings = parse_settings(text + PAT, Path("remit.toml"))
    assert risk_minimum_of(settings, "blog").risk is RiskClass.HIGH


def test_higher_of_site_and_policy_risk_applies() -> None:
    lines = 'risk = "medium"\n[policy]\npublish = "low"\n'
    assert risk_minimum_of(parse_settings(SITE + lines, Path("remit.toml")), "blog").risk is RiskClass.MEDIUM


def test_missing_configuration_key_is_named_in_the_error() -> None:
    assert complaint('[installation]\nid = "x"').where.endswith("gateway")


def test_a_value_of_another_type_is_refused_without_showing_it() -> None:
    error = complaint(SITE.replace('"remit"', "12345678"))
    assert error.where.endswith("site.blog.user")
    assert "12345678" not in f"{error}{error.fix}"


def test_max_run_s_requires_max_run_source() -> None:
    assert "max_run_source" in complaint(SITE + "max_run_s = 30").fix


CLOUDFLARE = SITE + f'[site.blog.cloudflare]\nzone = "{"0" * 32}"\ntoken_file = "token"\n'


@pytest.mark.parametrize(
    ("lines", "where", "problem"),
    [
        ('purge = ["/feed/"]', "purge", "not a URL"),
        ("purge = []", "purge", "at least 1 item"),
        ("batch = 101", "batch", "the plan allows 100"),
        ("plan_limit = 501", "plan_limit", "less than or equal to 500"),
        (f"purge = {[f'https://b.example/{n}/' for n in range(121)]}", "purge", "5 requests"),
        ('batch = 1\npurge = ["{url}", "{url}amp/", "https://b.example/"]', "purge", "5 requests"),
    ],
)
def test_invalid_purge_settings_are_rejected(lines: str, where: str, problem: str) -> None:
    error = complaint(CLOUDFLARE + lines)
    assert error.where.endswith(f"site.blog.cloudflare.{where}")
    assert problem in error.problem


@pytest.mark.parametrize(
    ("text", "where", "problem"),
    [
        (MINIMAL + "[engine]\nlease_s = 1\nrenew_s = 100", "engine.renew_s", "must be less than lease_s"),
        (MINIMAL + "[engine]\nlease_s = 10", "engine.renew_s", "must be less than lease_s"),
        (SITE + 'public_url = "https://blog.example/"', "site.blog.public_url", "placeholder"),
        (MINIMAL + '[console]\nhost = "0.0.0.0"\nallowed_hosts = ["a.example"]', "console.public_url", "only over TLS"),
        (MINIMAL + '[console]\nhost = "0.0.0.0"', "console.allowed_hosts", "required"),
        (MINIMAL + '[console]\npublic_url = "http://a.example"', "console.public_url", "pattern"),
    ],
)
def test_inconsistent_settings_are_rejected_with_their_key(text: str, where: str, problem: str) -> None:
    error = complaint(text)
    assert error.where == f"remit.toml, {where}"
    assert problem in error.problem
    assert error.fix


@pytest.mark.parametrize(
    "url",
    ["nonsense", "postgres://u@h/d", "mysql+pymysql://u@h/d", "postgresql+psycopg://u@h:port/d", "app:PW", "", "://"],
)
@pytest.mark.parametrize("section", ["publications", "monitoring"])
def test_invalid_database_url_is_rejected_without_echoing_it(tmp_path: Path, section: str, url: str) -> None:
    secret = tmp_path / "url"
    secret.write_text(f"{url}\n")
    secret.chmod(0o600)
    config = load_config(home_with(tmp_path, MINIMAL + f'[{section}]\nurl_file = "url"'))
    with pytest.raises(ConfigError) as caught:
        make_tables(config)
    assert caught.value.fix
    assert not url or url not in f"{caught.value.problem} {caught.value.where}"


def test_home_path_that_breaks_the_database_url_is_rejected(tmp_path: Path) -> None:
    odd = tmp_path / "a?b"
    odd.mkdir()
    config = load_config(home_with(odd, MINIMAL + '[publications]\nurl = "sqlite:///{home}/x.db"'))
    with pytest.raises(ConfigError, match="cannot be used"):
        config.publications_url()


@pytest.mark.parametrize("tag", ["two words", "", "x" * 51])
def test_invalid_monitoring_tag_is_rejected(tag: str) -> None:
    assert complaint(MINIMAL + f'[monitoring]\nurl = "sqlite://"\ntags = ["{tag}"]').where.endswith("monitoring.tags.0")


def test_the_key_of_a_monitoring_service_comes_from_a_private_file(tmp_path: Path) -> None:
    secret = tmp_path / "key"
    secret.write_text("s3cret\n")
    secret.chmod(0o600)
    text = MINIMAL + '[monitoring]\nkind = "healthchecks"\nurl = "https://checks.example"\napi_key_file = "key"'
    config = load_config(home_with(tmp_path, text))
    key = config.monitoring_key()
    assert key is not None
    assert (key.value, config.monitoring_url().value) == ("s3cret", "https://checks.example")
    assert secret in config.credential_files()


@pytest.mark.parametrize(("said", "assumed_s"), [("", 60.0), ('max_run_s = 7\nmax_run_source = "its owner"\n', 7.0)])
def test_monitoring_max_run_s_defaults_to_60_and_can_be_overridden(tmp_path: Path, said: str, assumed_s: float) -> None:
    text = MINIMAL + '[monitoring]\nkind = "healthchecks"\nurl = "https://checks.example"\napi_key_file = "key"\n'
    section = load_config(home_with(tmp_path, text + said)).settings.monitoring
    assert section is not None
    assert section.with_assumed_bounds.max_run_s == assumed_s


@pytest.mark.parametrize(
    "lines", ["", 'recipients = ["a@b.example"]\nurl = "https://hook.example/"', "recipients = []", "private = true"]
)
def test_notify_list_needs_either_recipients_or_a_url(lines: str) -> None:
    assert complaint(MINIMAL + f"[notify.team]\n{lines}").problem == "needs either recipients or a URL, but not both"


def test_webhook_secret_is_read_from_a_private_file(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("whsec_x\n")
    secret.chmod(0o600)
    lists = '[notify.hook]\nurl = "https://hook.example/"\nsecret_file = "secret"'
    config = load_config(home_with(tmp_path, MINIMAL + lists))
    assert config.webhook_secret("hook").value == "whsec_x"
    assert secret in config.credential_files()
    without = load_config(home_with(tmp_path, MINIMAL + lists.replace('secret_file = "secret"', "")))
    with pytest.raises(ConfigError, match="secret"):
        without.webhook_secret("hook")


def test_cloudflare_zone_must_be_an_id() -> None:
    assert complaint(CLOUDFLARE.replace("0" * 32, "blog.example")).where.endswith("site.blog.cloudflare.zone")


def test_maximum_number_of_purge_urls_is_accepted() -> None:
    most = [f"https://b.example/{n}/" for n in range(120)]
    assert parse_settings(CLOUDFLARE + f"purge = {most}", Path("remit.toml")).site["blog"].cloudflare is not None


def test_invalid_site_name_is_rejected() -> None:
    assert complaint(MINIMAL + '[site."My Blog"]\nurl = "https://b.example"\nuser = "u"').problem == "invalid name"


def test_invalid_toml_is_rejected() -> None:
    assert "not valid TOML" in complaint("[gateway").problem


def test_missing_home_error_suggests_remit_init(tmp_path: Path) -> None:
    with pytest.raises(ConfigError) as caught:
        load_config(tmp_path / "nothing")
    assert "remit init" in caught.value.fix


def test_the_home_is_found_through_the_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REMIT_HOME", str(home_with(tmp_path, MINIMAL)))
    assert load_config().home == tmp_path


def test_an_unknown_log_level_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REMIT_LOG_LEVEL", "loud")
    with pytest.raises(ConfigError) as caught:
        load_config(home_with(tmp_path, MINIMAL))
    assert "REMIT_LOG_LEVEL" in caught.value.where


def test_inline_password_is_rejected() -> None:
    assert "`password_" in complaint(SITE + 'password = "hunter2"').fix


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o660])
def test_a_password_file_that_others_can_read_is_refused(tmp_path: Path, mode: int) -> None:
    secret = tmp_path / "password"
    secret.write_text("hunter2")
    secret.chmod(mode)
    config = load_config(home_with(tmp_path, SITE + 'password_file = "password"'))
    with pytest.raises(ConfigError) as caught:
        config.site_password("blog")
    assert "chmod 600" in caught.value.fix
    assert "hunter2" not in str(caught.value)


def test_password_file_is_read_without_its_trailing_newline(tmp_path: Path) -> None:
    secret = tmp_path / "password"
    secret.write_text("abcd efgh\n")
    secret.chmod(0o600)
    config = load_config(home_with(tmp_path, SITE + 'password_file = "password"'))
    assert config.site_password("blog").value == "abcd efgh"


def test_a_password_can_come_from_a_named_variable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    config = load_config(home_with(tmp_path, SITE + 'password_env = "BLOG_PASSWORD"'))
    with pytest.raises(ConfigError) as caught:
        config.site_password("blog")
    assert "BLOG_PASSWORD" in caught.value.fix
    monkeypatch.setenv("BLOG_PASSWORD", "s3cret")
    assert config.site_password("blog").value == "s3cret"


def test_secret_is_hidden_in_str_and_repr(tmp_path: Path) -> None:
    secret = tmp_path / "password"
    secret.write_text("hunter2")
    secret.chmod(0o600)
    found = load_config(home_with(tmp_path, SITE + 'password_file = "password"')).site_password("blog")
    assert "hunter2" not in f"{found} {found!r}"


def test_child_process_environment_excludes_tokens_and_secrets(monkeypatch: pytest.MonkeyPatch) -> None:
    from server.configuration.loader import child_environment

    monkeypatch.setenv("REMIT_TOKEN_FILE", "/tmp/token")
    monkeypatch.setenv("BLOG_PASSWORD", "s3cret")
    assert not {"REMIT_TOKEN_FILE", "BLOG_PASSWORD"} & child_environment().keys()
    assert child_environment()["PATH"] == os.environ["PATH"]


GITHUB = MINIMAL + '[github]\nowner = "o"\nrepo = "r"\n'


def test_documented_github_example_is_valid() -> None:
    shown = re.search(
        r"^(\[github\].*?)^```", (ROOT / "docs/guides/added-steps.md").read_text(), re.DOTALL | re.MULTILINE
    )
    assert shown is not None
    section = parse_settings(MINIMAL + shown[1], Path("remit.toml")).github
    assert section is not None
    assert (section.url, section.pull_request, section.max_run_s) == ("https://api.github.com", False, 10)
    assert configured_bounds(section).quiescent_after_s() is not None


def test_github_without_max_run_s_has_no_quiescence_period() -> None:
    section = parse_settings(GITHUB, Path("remit.toml")).github
    assert section is not None
    assert configured_bounds(section).quiescent_after_s() is None


def test_github_token_is_read_from_a_file_and_registered_as_a_secret(tmp_path: Path) -> None:
    with pytest.raises(ConfigError) as caught:
        load_config(home_with(tmp_path, GITHUB)).github_token()
    assert "token_file" in caught.value.fix
    (tmp_path / "token").write_text("github_pat_canary\n")
    (tmp_path / "token").chmod(0o600)
    config = load_config(home_with(tmp_path, GITHUB + 'token_file = "token"'))
    assert [secret.value for secret in configured_secrets(config)] == ["github_pat_canary"]
    assert tmp_path / "token" in config.credential_files()
    assert "canary" not in repr(configured_secrets(config))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("owner", "o/p"),
        ("repo", "r?x=1"),
        ("folder", "../secrets"),
        ("folder", ".git"),
        ("base_branch", "a..b"),
        ("author_name", "A <b>"),
        ("author_name", "Remit."),
        ("author_name", " Remit"),
        ("author_email", ""),
        ("url", "http://github.example"),
    ],
)
def test_invalid_github_setting_is_rejected_with_its_section(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, key: str, value: str
) -> None:
    monkeypatch.setenv("ANY_TOKEN", "x")
    text = GITHUB.replace(f'{key} = "{key[0]}"\n', "") + f'{key} = "{value}"\ntoken_env = "ANY_TOKEN"\n'
    with pytest.raises(ConfigError) as caught:
        github_adapter(load_config(home_with(tmp_path, text)))
    assert "[github]" in caught.value.where


def test_github_section_enables_archiving_without_reading_the_token(tmp_path: Path) -> None:
    def planned(text: str) -> tuple[bool, bool]:
        settings = publish_settings(load_config(home_with(tmp_path, text)))
        return settings.archive, settings.pull_request

    assert planned(MINIMAL) == (False, False)
    assert planned(GITHUB) == (True, False)
    assert planned(GITHUB + "pull_request = true") == (True, True)
