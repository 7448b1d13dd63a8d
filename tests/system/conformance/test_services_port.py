"""The port `ServiceRecords` over the tables of a real database, whose rows are counted without the adapter."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa

from adapters.business_tables.provisioning import APPLICATIONS, ENTITLEMENTS, RECORDS, SqlServices
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    Present,
    Refused,
    WriteOutcome,
)
from execution.ports import Listing
from tests.support.intents.built_in import CHANGED, SERVICE
from tests.system.conformance.beds import carry_out


def conflict(code: str) -> Refused:
    return Refused(failure=FailureClass.CONFLICT, code=code)


@dataclass(frozen=True, slots=True)
class Company:
    """A company with one application that is in order."""

    services: SqlServices
    engine: sa.Engine

    def change(self, **fields: Any) -> None:
        with self.engine.begin() as connection:
            connection.execute(sa.update(APPLICATIONS).values(**fields))

    def statuses(self, table: sa.Table) -> list[str]:
        with self.engine.connect() as connection:
            return sorted(connection.execute(sa.select(table.c.status)).scalars())


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
async def company(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Company]:
    url = f"sqlite:///{tmp_path}/services.db"
    if request.param == "postgresql":
        url = request.getfixturevalue("postgres_url").replace("postgresql:", "postgresql+psycopg:")
    services, engine = SqlServices(url), sa.create_engine(url, poolclass=sa.NullPool)
    services.create_table()
    versions = dict.fromkeys(("approved_version", "signed_version", "material_version"), 2)
    with engine.begin() as connection:
        application = {"application_id": "a-1", "customer": "Ada", "product": "Fibre", "email": "ada@x.test"}
        connection.execute(sa.insert(APPLICATIONS).values(**application, **versions, paid=True))
    yield Company(services, engine)
    await services.aclose()


async def test_application_lookup_returns_the_stored_row_or_none(company: Company) -> None:
    found = await company.services.application("a-1")
    assert (found.customer, found.paid, found.signed_version) == ("Ada", True, 2)  # type: ignore[union-attr]  # it is there
    assert await company.services.application("a-2") is None


@pytest.mark.parametrize(
    ("column", "value"),
    [("paid", "'no'"), ("customer", "'Ada' || char(10) || 'Bcc: eve'"), ("email", "NULL"), ("signed_version", "'2'")],
)
async def test_invalid_value_in_the_applications_view_is_rejected(company: Company, column: str, value: str) -> None:
    if company.engine.dialect.name == "postgresql":
        value = value.replace("char(", "chr(")
    theirs = ", ".join(f"{value} AS {c.name}" if c.name == column else c.name for c in APPLICATIONS.columns)
    with company.engine.begin() as connection:
        connection.execute(sa.text("ALTER TABLE remit_applications RENAME TO theirs"))
        connection.execute(sa.text(f"CREATE VIEW remit_applications AS SELECT {theirs} FROM theirs"))
    assert await company.services.application("a-1") == CannotTell(code=f"unreadable_{column}", hopeless=True)
    assert await carry_out(company.services.entitle(SERVICE)) == CHANGED


async def test_duplicate_application_rows_are_reported_as_ambiguous(company: Company) -> None:
    with company.engine.begin() as connection:
        connection.execute(sa.text("ALTER TABLE remit_applications RENAME TO theirs"))
        twice = "SELECT * FROM theirs UNION ALL SELECT * FROM theirs"
        connection.execute(sa.text(f"CREATE VIEW remit_applications AS {twice}"))
    assert await company.services.application("a-1") == CannotTell(code="application_ambiguous", hopeless=True)


async def test_record_creation_is_idempotent_and_cancellation_is_final(company: Company) -> None:
    services = company.services
    assert await services.observe_record(key="k1", status="open") == Absent()
    assert await carry_out(services.cancel(key="k1")) == conflict("not_open")
    made = [await carry_out(services.record(SERVICE)) for _ in range(2)]
    assert made[0] == made[1]
    assert isinstance(await services.observe_record(key="k1", status="open"), Present)
    assert (await services.recorded(key="k1"), await services.entitled(key="k1")) == (SERVICE, None)
    assert isinstance(await services.observe_record(key="k1", status="cancelled"), Absent)
    for _ in range(2):
        assert isinstance(await carry_out(services.cancel(key="k1")), Landed)
    assert await carry_out(services.record(SERVICE)) == conflict("already_cancelled")
    assert isinstance(await services.observe_record(key="k1", status="open"), Foreign)
    assert company.statuses(RECORDS) == ["cancelled"]


async def test_record_whose_status_changed_externally_is_not_cancelled(company: Company) -> None:
    await carry_out(company.services.record(SERVICE))
    with company.engine.begin() as connection:
        connection.execute(sa.update(RECORDS).values(status="billed"))
    assert await carry_out(company.services.cancel(key="k1")) == conflict("not_open")
    assert company.statuses(RECORDS) == ["billed"]


async def test_an_application_has_one_entitlement(company: Company) -> None:
    services, other = company.services, replace(SERVICE, key="k2", command_id="cmd_2")
    assert await services.observe_entitlement(key="k1", application_id="a-1") == Absent()
    for _ in range(2):
        assert isinstance(await carry_out(services.entitle(SERVICE)), Landed)
    assert isinstance(await services.observe_entitlement(key="k1", application_id="a-1"), Present)
    assert await carry_out(services.entitle(other)) == conflict("already_entitled")
    seen = await services.observe_entitlement(key="k2", application_id="a-1")
    assert isinstance(seen, Foreign)
    assert seen.code == "already_entitled"
    assert company.statuses(ENTITLEMENTS) == ["active"]


async def test_concurrent_grants_for_one_application_create_one_entitlement(company: Company) -> None:
    wanted = [replace(SERVICE, key=f"k{number}") for number in range(8)]
    answers = await asyncio.gather(*(carry_out(company.services.entitle(each)) for each in wanted))
    assert sum(isinstance(answer, Landed) for answer in answers) == 1
    assert company.statuses(ENTITLEMENTS) == ["active"]


async def test_ended_entitlement_is_not_reactivated(company: Company) -> None:
    await carry_out(company.services.entitle(SERVICE))
    with company.engine.begin() as connection:
        connection.execute(sa.update(ENTITLEMENTS).values(status="ended"))
    assert await carry_out(company.services.entitle(SERVICE)) == conflict("already_ended")
    seen = await company.services.observe_entitlement(key="k1", application_id="a-1")
    assert isinstance(seen, Foreign)
    assert seen.code == "already_ended"


@pytest.mark.parametrize(
    "changed", [{"paid": False}, {"signed_version": 3}, {"customer": "Eve"}, {"application_id": "a-9"}], ids=str
)
async def test_nothing_is_written_if_the_application_has_changed(company: Company, changed: Any) -> None:
    company.change(**changed)

    async def both() -> tuple[WriteOutcome, WriteOutcome]:
        return await carry_out(company.services.record(SERVICE)), await carry_out(company.services.entitle(SERVICE))

    assert await both() == (CHANGED, CHANGED)
    assert (company.statuses(RECORDS), company.statuses(ENTITLEMENTS)) == ([], [])


async def test_repeated_grant_returns_the_same_result_after_the_application_changes(company: Company) -> None:
    first = await carry_out(company.services.entitle(SERVICE))
    company.change(paid=False)
    assert await carry_out(company.services.entitle(SERVICE)) == first


async def test_listing_returns_only_rows_written_by_commands(company: Company) -> None:
    by_hand = replace(SERVICE, key="by hand", application_id="a-2", command_id="")
    with company.engine.begin() as connection:
        connection.execute(sa.insert(ENTITLEMENTS).values(**asdict(by_hand), status="active", revision=1))
    await carry_out(company.services.record(SERVICE))
    await carry_out(company.services.entitle(replace(SERVICE, key="k2")))
    listed = await company.services.marked(10)
    assert isinstance(listed, Listing)
    assert {(one.marker, one.state) for one in listed.marked} == {("k1", "open"), ("k2", "active")}
    assert (listed.whole, len((await company.services.marked(1)).marked)) == (True, 1)  # type: ignore[union-attr]  # it can tell


async def test_probe_and_grant_work_with_a_read_only_applications_view(company: Company) -> None:
    with company.engine.begin() as connection:
        connection.execute(sa.text("ALTER TABLE remit_applications RENAME TO theirs"))
        connection.execute(sa.text("CREATE VIEW remit_applications AS SELECT * FROM theirs"))
    symptoms = await company.services.probe()
    assert [(symptom.code, symptom.severity.value) for symptom in symptoms] == [("table_ready", "fine")] * 3
    company.services.create_table()
    assert isinstance(await carry_out(company.services.entitle(SERVICE)), Landed)
