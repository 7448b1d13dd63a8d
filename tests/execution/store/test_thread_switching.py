"""The short switch interval lasts only as long as a batch is being written."""

from types import SimpleNamespace

from execution.store._batches import thread_switching


def test_the_last_batch_to_end_restores_the_interval(monkeypatch):
    intervals_s = [0.005]
    interpreter = SimpleNamespace(getswitchinterval=lambda: intervals_s[-1], setswitchinterval=intervals_s.append)
    monkeypatch.setattr(thread_switching, "sys", interpreter)
    quick_switches = thread_switching._ShortInterval()
    with quick_switches:
        with quick_switches:
            assert intervals_s[-1] == thread_switching.SHORT_INTERVAL_S
        assert intervals_s[-1] == thread_switching.SHORT_INTERVAL_S
    assert intervals_s[-1] == 0.005
