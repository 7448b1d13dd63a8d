"""Cases of a person's undo that `tests/system/security/test_tampered_undos.py` cannot reach through a worker."""

from execution.core.calls.undo import HIDES_POST
from execution.core.follow_up import StepLink
from execution.policy import signed_undos
from tests.execution.core.rows import saga
from tests.support.engine.variants import with_params, with_root


def test_a_step_whose_undo_is_gone_has_no_persons_authority(monkeypatch):
    link = StepLink(command_id="cmd_archived", site="blog", name="announce")
    monkeypatch.setattr(signed_undos, "step_link_of", lambda root: link)
    monkeypatch.setattr(signed_undos.registry, "find", lambda conn, command_id: None)
    assert signed_undos.find_signed_undo(None, saga(capability_id="operator:olivia").root) is None


def test_only_the_undo_of_an_article_can_take_a_post_down():
    hiding = with_params(saga(), arguments={HIDES_POST: True})
    assert signed_undos._takes_post_down(hiding.root)
    assert not signed_undos._takes_post_down(with_root(hiding, object_kind="shop").root)
