"""What earlier runs have found. Each result is appended to a file at once, so that an interrupted run resumes."""

import json
from collections import Counter, defaultdict


class Results:
    """`tests` has each test's last run with all refusals in place, and `trials` its runs without one of them."""

    def __init__(self, file):
        self.file = file
        self.tests = {}
        self.trials = defaultdict(dict)
        self._bytes_read = 0
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
        self.reload()

    def reload(self):
        """Read what was added since the last call, also by forks."""
        with self.file.open("rb") as stream:
            stream.seek(self._bytes_read)
            for line in stream:
                self._apply(json.loads(line))
                self._bytes_read += len(line)

    def add(self, **entry):
        with self.file.open("a") as stream:
            stream.write(json.dumps(entry) + "\n")
        self.reload()

    def _apply(self, entry):
        test = entry["test"]
        if "without" in entry:
            self.trials[entry["without"]][test] = entry
        elif entry["outcome"] == "deleted":
            self.tests.pop(test, None)
        else:
            self.tests[test] = entry

    def reaching(self, key):
        """Return the passing tests that reach the refusal, cheapest first."""
        runs = [run for run in self.tests.values() if run["outcome"] == "passed" and key in run["reached"]]
        return [run["test"] for run in sorted(runs, key=lambda run: run["seconds"])]

    def outcome_without(self, key, test):
        """Return None if the test has not run without the refusal since the test was last edited."""
        trial = self.trials[key].get(test)
        if trial is None or trial["digest"] != self.tests[test]["digest"]:
            return None
        return trial["outcome"]

    def is_noticed(self, key):
        return any(self.outcome_without(key, test) == "failed" for test in self.reaching(key))

    def candidates(self, key):
        """Return the tests to try. The cases of one function tend to agree, so each function gets a turn first."""
        cases = Counter()
        turns = {}
        for test in self.reaching(key):
            function = test.partition("[")[0]
            cases[function] += 1
            turns[test] = cases[function]
        return sorted(turns, key=turns.get)

    def untried(self, key):
        if self.is_noticed(key):
            return []
        return [test for test in self.candidates(key) if self.outcome_without(key, test) is None]

    def next_trials(self, key, paths, seconds_max):
        """Return the untried tests under `paths`, up to the one with which they have taken `seconds_max`."""
        tests = []
        seconds = 0
        for test in self.untried(key):
            if test.startswith(paths) and seconds < seconds_max:
                tests.append(test)
                seconds += self.tests[test]["seconds"]
        return tests

    def tests_of_edited_refusals(self, keys):
        """Return the tests that noticed a refusal which is not among `keys`. They may reach what replaced it."""
        tests = set()
        for key in self.trials.keys() - keys:
            tests.update(test for test in self.reaching(key) if self.outcome_without(key, test) == "failed")
        return tests
