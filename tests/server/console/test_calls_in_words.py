"""A page names a call by what its intent does, and shows an email as an email."""

import re

import pytest

from server.console.layout.mail import mail_of
from tests.server.console.visitor import text
from tests.support.connectors import call
from tests.support.console.refunds import REFUND, refund_shop

MAIL = {"message_id": "m1", "to": ["ann@example.com"], "subject": "Your refund", "text": "Dear Ann,\n\nit is paid."}


def unfolded(page):
    """Return what is read without opening anything."""
    page._text = re.sub(r"</summary>.*?</details>", "", page.text, flags=re.DOTALL)
    return text(page)


def test_an_email_keeps_every_argument():
    mail = mail_of({"to": "a@x.example", "bcc": ["b@x.example"], "subject": "Hi", "body": "Text", "files": ["pay.pdf"]})
    assert mail.headers == [("To", "a@x.example"), ("Bcc", "b@x.example"), ("Subject", "Hi")]
    assert (mail.text, "pay.pdf" in str(mail.others)) == ("Text", True)


@pytest.mark.parametrize(
    "other", [{"to": "/srv/a"}, {"to": []}, {"subject": "Hi\nTo: b@x.example"}, {"body": "Another text"}, {"text": 1}]
)
def test_other_arguments_are_not_shown_as_an_email(other):
    assert mail_of(MAIL | other) is None


@pytest.mark.slow
async def test_a_plan_that_refunds_an_order_and_mails_the_customer(tmp_path):
    async with refund_shop(tmp_path) as shop, shop.console("pat") as pat:
        edit = call(
            "shop_sql", statements=[{"sql": "UPDATE customer SET credit = 1 WHERE id = 1", "rows": 1}], title="Credit"
        )
        plan = await shop.agent.plan(edit, call("refund", **REFUND), call("mail", **MAIL))
        shown = unfolded(await pat.proposal(plan))
        alone = unfolded(
            await pat.proposal(
                await shop.agent.settled(await shop.agent.send("propose_mail", MAIL | {"message_id": "m2"}))
            )
        )
    for said in (shown, plan["say_to_user"]):
        assert "1 row edited. Refund all or part of a payment. Send the email." in said
    for page in (shown, alone):
        assert "From shop@example.net To ann@example.com Subject Your refund Dear Ann, it is paid." in page
    assert ("unknown effect" in shown, "not_refundable" in shown, "paid_cents 4900" in shown) == (False, False, True)
    assert shown.count("cannot show") == 1, "only the refund has no preview"
