"""The overview of `remit wrap` gives a tool's reason only if it is unusual, however that reason is worded."""

from dataclasses import replace

from server.setup.wrapping import choices
from tests.server.setup.wrapping.profiled import answer_prompts
from tests.testbeds.tools_mcp import Upstream, tool


def test_a_reworded_usual_reason_stays_out_of_the_overview(desk, tmp_path, monkeypatch):
    suggest = choices.suggest

    def reworded(*arguments, **options):
        suggestion = suggest(*arguments, **options)
        return replace(suggestion, why=f"because: {suggestion.why}")

    monkeypatch.setattr(choices, "suggest", reworded)
    answer_prompts(monkeypatch, "y")
    upstream = Upstream(tmp_path / "server", tool("send"), tool("run", {"sql": {"type": "string"}}))
    shown = desk.wrap("chat", command=upstream.command).stderr
    assert "chat: ask: send" in shown
    assert "chat: ask (because: takes SQL or code, so it could write): run" in shown
