"""`promtool` accepts the shipped alert rules, and their real waits tell an incident from a restart."""

import subprocess

import pytest
import yaml

from tests.testbeds.prometheus import RULES, program

pytestmark = pytest.mark.services
A, B = 'job="remit",instance="a"', 'job="remit",instance="b"'
POD = 'job="kubernetes-pods",app_kubernetes_io_name="remit",instance="c",pod="remit-1"'
UP = {f"up{{{A}}}": "1x20"}
SHOP = f'{A},system="shop"'
# One sample a minute, and the alerts that have fired after twenty minutes.
HISTORIES = [
    (UP | {f"remit_worker_up{{{A}}}": "1 1 0 0 1x16", f"remit_journal_bytes{{{A}}}": "2e9x20"}, []),
    (UP | {f"remit_worker_up{{{A}}}": "1 0x19", f"remit_worker_up{{{B}}}": "1 0x19"}, ["RemitNoWorker"]),
    (UP | {f"up{{{B}}}": "0x20"}, []),
    ({f"up{{{A}}}": "1 0x19", f"up{{{B}}}": "1 0x19"}, ["RemitJournalUnreachable"]),
    ({f"up{{{A}}}": "1 1 stale"}, ["RemitJournalUnreachable"]),
    ({f"up{{{POD}}}": "1x20", 'up{job="kubernetes-pods",instance="d"}': "0x20"}, []),
    (UP | {f'remit_system_failing_seconds{{{SHOP},state="unreachable"}}': "0 60 120 stale"}, []),
    (UP | {f'remit_system_failing_seconds{{{SHOP},state="slow"}}': "0+60x20"}, []),
    (
        UP
        | {f'remit_system_failing_seconds{{{SHOP},state="slow"}}': "0+60x20"}
        | {f"remit_system_waiting_steps{{{SHOP}}}": "1x20"},
        ["RemitSystemFailing"],
    ),
    (UP | {f'remit_waiting_seconds{{{A},what="approval"}}': "90000x20"}, []),
    (UP | {f'remit_waiting_seconds{{{A},what="review"}}': "90000x20"}, ["RemitReviewOld"]),
    (UP | {f"remit_journal_bytes{{{A}}}": "6e9x20"}, ["RemitJournalLarge"]),
]


def promtool(*words):
    command = [program("promtool"), *words]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def test_promtool_accepts_the_rules_and_each_alert_names_a_command():
    checked = promtool("check", "rules", "--lint-fatal", RULES)
    assert checked.returncode == 0, checked.stdout
    [group] = yaml.safe_load(RULES.read_text())["groups"]
    alerts = [rule for rule in group["rules"] if "alert" in rule]
    assert len(alerts) == 10
    assert all("`remit " in rule["annotations"]["description"] for rule in alerts)


def test_the_real_waits_fire_one_alert_for_an_incident_and_none_for_a_restart(tmp_path):
    fired = 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[20m]))'
    tests = []
    for series, alerts in HISTORIES:
        expected = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in alerts]
        tests.append(
            {
                "interval": "1m",
                "input_series": [{"series": name, "values": values} for name, values in series.items()],
                "promql_expr_test": [{"expr": fired, "eval_time": "20m", "exp_samples": expected}],
            }
        )
    (tmp_path / "tests.yaml").write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": tests}))
    tested = promtool("test", "rules", tmp_path / "tests.yaml")
    assert tested.returncode == 0, tested.stdout
