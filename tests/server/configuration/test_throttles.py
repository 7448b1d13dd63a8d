"""Configured rate limits map to the engine's throttle names."""

from pathlib import Path

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1
from server.app import throttle_rules
from server.configuration.loader import parse_settings

TEXT = """
[installation]
id = "inst_1"
[gateway]
issuer = "https://issuer.example"
audience = "https://gateway.example"
tenant = "acme"
[site.blog]
url = "https://blog.example"
user = "remit"
concurrent = 4
[site.blog.cloudflare]
zone = "00000000000000000000000000000000"
per_minute = 60
burst = 20
[site.shop]
url = "https://shop.example"
user = "remit"
[site.shop.cloudflare]
zone = "11111111111111111111111111111111"
concurrent = 2
per_minute = 5
burst = 25
[github]
owner = "o"
repo = "r"
[publications]
url = "sqlite://"
[monitoring]
url = "sqlite://"
concurrent = 1
[mail]
host = "127.0.0.1"
sender = "remit@blog.example"
[notify.team]
recipients = ["a@blog.example"]
concurrent = 1
[notify.hook]
url = "https://hook.example/"
concurrent = 3
"""


def test_systems_sharing_an_account_use_the_strictest_throttle() -> None:
    found = throttle_rules(parse_settings(TEXT, Path("remit.toml")))
    cloudflare, webhook = found["cloudflare"], found["webhook"]
    assert (cloudflare.concurrent, cloudflare.per_minute, cloudflare.burst) == (2, 5.0, 20)
    assert (webhook.concurrent, webhook.per_minute) == (3, None)
    assert (found["wordpress/blog"].concurrent, found["monitoring"].concurrent) == (4, 1)
    assert found["github"].concurrent == 1


def test_every_publish_step_has_a_throttle() -> None:
    found = throttle_rules(parse_settings(TEXT, Path("remit.toml")))
    assert {step.action.throttled_as("blog") for step in SEO_ARTICLE_PUBLISH_V1.steps} <= set(found)
