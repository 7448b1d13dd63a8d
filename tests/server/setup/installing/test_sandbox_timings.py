"""The timings that `remit init` writes apply to the sandbox and never to a real system."""

import pytest
import tomlkit

from server.configuration.loader import load_config


def edit_site(desk, **values):
    document = tomlkit.parse(desk.settings.read_text())
    document["site"]["blog"].update(values)
    desk.settings.write_text(tomlkit.dumps(document))


def examined(desk):
    report = desk.remit("doctor", "--offline").document
    warnings = [symptom["detail"] for symptom in report["symptoms"] if symptom["code"] == "sandbox_timings"]
    return {bound["name"]: bound["quiescent_after_s"] for bound in report["bounds"]}, warnings


def test_a_new_home_uses_the_sandbox_timings(desk):
    waits, warnings = examined(desk)
    assert (waits["wordpress blog"], warnings) == (9.5, [])


@pytest.mark.parametrize("url", ["https://blog.example.org", "http://127.0.0.1:8080"])
def test_a_real_site_gets_the_defaults_although_the_sandbox_lines_remain(desk, url):
    desk.rewrite("[log]", "[engine]\ntime_scale = 0.1\n[log]")
    edit_site(desk, url=url, max_run_s=30, max_run_source="php-fpm")
    waits, (warning,) = examined(desk)
    assert waits["wordpress blog"] == 101
    assert "transit_s, stale_s" in warning


def test_no_real_system_inherits_the_sandbox_time_limit(desk):
    sandbox = load_config(desk.home).settings.sandbox
    desk.rewrite(f"http://127.0.0.1:{sandbox.http_port}", "https://example.org")
    desk.rewrite(f"\nport = {sandbox.smtp_port}", "\nport = 25")
    waits, warnings = examined(desk)
    assert (waits["wordpress blog"], waits["mail"], len(warnings)) == (None, None, 5)


def test_timings_that_an_operator_chose_are_kept(desk):
    edit_site(desk, url="https://blog.example.org", transit_s=20, clock_s=1, pause_s=3)
    site = load_config(desk.home).settings.site["blog"]
    assert (site.transit_s, site.stale_s, site.clock_s, site.pause_s) == (20, 0, 1, 3)
