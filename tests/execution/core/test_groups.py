"""The moves of a plan, for every way in which three calls and their undos can end."""

from itertools import product

from execution.core.plans.groups import AdmitCall, AdmitUndo, End, GroupState, Outcome, Pause, Reversibility, next_move
from execution.core.plans.references import like_sample, value_at, with_value, without_referenced

ENDINGS = (Outcome.DONE, Outcome.FAILED, Outcome.UNCERTAIN)


def run(kinds, call_endings, undo_endings):
    calls, undos = [], {}

    def move():
        return next_move(GroupState(reversibility=kinds, calls=tuple(calls), undos=undos))

    while not isinstance(following := move(), End):
        index = following.position - 1
        if isinstance(following, AdmitCall):
            assert (index, undos) == (len(calls), {})
            calls.append(Outcome.OPEN)
            assert move() == Pause()
            calls[index] = call_endings[index]
        else:
            assert isinstance(following, AdmitUndo)
            assert following.position < min(undos, default=len(calls))
            undos[following.position] = Outcome.OPEN
            assert move() == Pause()
            undos[following.position] = undo_endings[index]
    return following, calls, undos


def test_a_plan_is_rolled_back_only_if_nothing_is_left_and_undoes_nothing_after_an_uncertain_call():
    threes = list(product(ENDINGS, repeat=3))
    for kinds, call_endings, undo_endings in product(product(Reversibility, repeat=3), threes, threes):
        end, calls, undos = run(kinds, call_endings, undo_endings)
        done = [position for position, each in enumerate(calls, start=1) if each is Outcome.DONE]
        left = [n for n in done if undos.get(n) is not Outcome.DONE and kinds[n - 1] is not Reversibility.STAYS]
        assert (end is End.COMPLETED) == (len(done) == 3)
        assert (end is End.ROLLED_BACK) == (Outcome.FAILED in calls and not left)
        if Outcome.UNCERTAIN in calls or any(kinds[n - 1] is Reversibility.FINAL for n in done):
            assert undos == {}


def test_pointers_reach_into_lists_escaped_names_and_json_text():
    result = {"a/b": [{"text": '{"id": 0}'}]}
    assert value_at(result, "/a~1b/0/text/id", decode=True) == 0
    assert [value_at(result, each) for each in ("/a~1b/0/text/id", "/a~1b/1", "/a~1b/-1", "/a~1b/00")] == [None] * 4
    assert (with_value(result, "/a~1b/0/text", 7), result["a/b"][0]["text"]) == ({"a/b": [{"text": 7}]}, '{"id": 0}')
    assert (like_sample(7, "sample"), like_sample("7", 0), like_sample("07", 0)) == ("7", 7, "07")


def test_a_reference_takes_only_a_scalar_out_of_the_signature():
    arguments = {"id": 5, "body": {"admin": True}}
    assert without_referenced(arguments, ["/id", "/body"]) == {"id": "", "body": {"admin": True}}
