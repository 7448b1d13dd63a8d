"""A check's result is signed, so its typed form must give back exactly the dictionary that it was made from."""

from hypothesis import given, settings
from hypothesis import strategies as st

from execution.core.calls import check_fields
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.events import canonical

KNOWN = [value for name, value in vars(check_fields).items() if name.endswith("_FIELD")]
NAMES = st.sampled_from([*KNOWN, "remit_state_source", "remit_later", "digest", "diff", "others"])
VALUES = st.none() | st.booleans() | st.integers(0, 2) | st.text(max_size=2)


@settings(max_examples=40)
@given(st.dictionaries(NAMES, VALUES))
def test_any_result_is_stored_again_as_it_was(data):
    assert canonical(PreviewData.of(data).stored()) == canonical(data)


def test_an_intents_own_values_are_not_taken_for_fields():
    preview = PreviewData.of({"remit_diff": "+a", "remit_named": False, "warning": "own"})
    assert preview == PreviewData(diff="+a", is_named=False, others={"warning": "own"})


def test_a_later_caution_does_not_hide_a_loss():
    preview = PreviewData().with_warning("One.", WarningKind.LOSS).with_warning("Two.", WarningKind.CAUTION)
    assert preview.stored()["remit_warning"] == "One. Two."
    assert PreviewData.of(preview.stored()).warns_of_loss


def test_only_a_warning_without_a_kind_is_judged_by_its_words():
    assert not PreviewData().with_warning("lost for good.txt is large.", WarningKind.CAUTION).warns_of_loss
    assert PreviewData.of({"remit_warning": "Remit does not save it."}).warns_of_loss
    assert not PreviewData.of({"remit_warning": "It is slow."}).warns_of_loss


def test_a_warning_without_a_kind_is_classified_by_its_wording():
    assert PreviewData().with_warning("Its rows are lost for good.").warns_of_loss
    assert not PreviewData().with_warning("The file is large.").warns_of_loss
