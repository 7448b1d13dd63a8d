"""`remit demo`: shows crash recovery with real processes and counts the effects in the sandbox.

An agent proposes an article, an operator approves it, the worker is killed between WordPress's commit and its response,
and the agent retries. A naive tool then faces the same lost response. Every reported result is read from a process, the
journal or the sandbox. The script is in `story`, and those of the other demos in the `*_story` modules.
"""

from pathlib import Path


def run_demo(keep: Path | None = None, *, as_json: bool = False, name: str = "publish") -> int:
    """Run the demo and return 0 if the counts are correct. Raises CommandFailed if it cannot finish."""
    if name == "plan":
        from server.simulation.demo.plan_story import run_plan_demo

        return run_plan_demo(keep, as_json=as_json)
    if name == "database":
        from server.simulation.demo.database_story import run_database_demo

        return run_database_demo(keep, as_json=as_json)
    if name != "publish":
        from server.simulation.demo import intent_story

        return intent_story.run_intent_demo(name, keep, as_json=as_json)
    from server.simulation.demo.story import run_publishing_demo

    return run_publishing_demo(keep, as_json=as_json)
