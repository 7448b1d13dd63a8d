"""The event loop waits for a batch to be sent, but never for long."""

import threading
from concurrent.futures import ThreadPoolExecutor

from execution.store._drivers import head_start
from execution.store._drivers.head_start import end_head_start, submit_with_head_start

WAIT_S = 60


def test_the_caller_continues_between_the_request_and_its_response(monkeypatch):
    monkeypatch.setattr(head_start, "HEAD_START_S", 2 * WAIT_S)
    response, order = threading.Event(), []

    def batch():
        response.wait(0.05)
        order.append("sent")
        end_head_start()
        response.wait(WAIT_S)
        order.append("answered")

    with ThreadPoolExecutor(1) as threads:
        submit_with_head_start(threads, batch)
        order.append("continued")
        response.set()
    assert order == ["sent", "continued", "answered"]


def test_a_batch_that_cannot_connect_does_not_hold_up_the_caller():
    continued, results = threading.Event(), []
    with ThreadPoolExecutor(1) as threads:
        submit_with_head_start(threads, lambda: results.append(continued.wait(WAIT_S)))
        continued.set()
    assert results == [True]
