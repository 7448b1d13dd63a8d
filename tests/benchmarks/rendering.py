"""How rendering and comparison scale from 25 KB to 250 KB. Linear growth is a ratio of 10.

Run alone with `python -m tests.benchmarks.rendering`. Memory is the peak of Python's heap, without the sanitizer's.
"""

import time
import tracemalloc
from functools import partial
from unittest.mock import patch

from execution.articles.publishing.content.content import render
from execution.articles.text.comparison import compare_rendering
from tests.support.articles import EVERYTHING

SIZES = (25_000, 250_000)
ROUNDS = 3
SHAPES = {
    "mixed article": ("", EVERYTHING.split("---\n", 2)[2].replace("[^a]", "[^NUMBER]")),
    "prose": ("", "Beans want *warm* soil, so wait until the [last frost](https://example.org/NUMBER) is over.\n\n"),
    "one list": ("", "- Sow **row NUMBER** in spring, as https://example.org/NUMBER describes\n"),
    "one table": ("|a|b|\n|-|-|\n", "| Row NUMBER of the bed | `beans` and *peas*, sown in spring |\n"),
    "one code block": ("```json\n", '{"row": [NUMBER], "crop": "<beans>"},\n'),
}


@patch("execution.articles.text.document_cache.CHARS_MAX", 0)  # every round has the same input
def report():
    """Print CPU time and peak memory at both sizes, with their ratios."""
    print("rendering, 25 KB -> 250 KB")
    for name, shape in SHAPES.items():
        _row(name, [partial(render, _source(*shape, size), "markdown") for size in SIZES])
    pages = [render(_source(*SHAPES["mixed article"], size), "markdown").html for size in SIZES]
    _row("comparison", [partial(compare_rendering, html, html) for html in pages])


def _source(head, unit, size):
    count = round(size / len(unit.encode()))
    return (head + "".join(unit.replace("NUMBER", f"{number:06}") for number in range(count))).encode()


def _row(name, runs):
    (small_ms, small_mb), (large_ms, large_mb) = map(_measure, runs)
    print(
        f"{name:16}{small_ms:6.1f} -> {large_ms:6.1f} ms (x{large_ms / small_ms:4.1f})"
        f"{small_mb:7.2f} -> {large_mb:5.2f} MB (x{large_mb / small_mb:4.1f})"
    )


def _measure(run):
    times = []
    for _ in range(ROUNDS):
        start = time.process_time()
        run()
        times.append(time.process_time() - start)
    tracemalloc.start()
    run()
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return min(times) * 1000, peak / 1e6


if __name__ == "__main__":
    report()
