"""The saga that provisions a customer's service: SERVICE_PROVISION, version 1.

A proposal names only an application and its version. The customer, product and email address come from the company's
table. If that version is approved, signed, prepared and paid, the saga writes a service record, which can be cancelled.
A person approves the record. The pivot grants the entitlement unless the application has changed, and the welcome email
is sent last.

This is the shortest saga, and a good one to copy when writing your own.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from execution.bundled.notifications import MAIL, mail_evidence, message_id, prepare_mail, send_once_action
from execution.bundled.provisioning.plan import (
    SERVICE,
    ProvisionParams,
    ProvisionSettings,
    plan_provisioning,
    provisioning_policy_hash,
    risk_minimum,
    service_resource,
)
from execution.catalog import CatalogEntry
from execution.core.command import StepContext
from execution.core.definition import (
    Action,
    ApprovalGate,
    LookupContract,
    OnRefused,
    SagaDefinition,
    StepDefinition,
)
from execution.core.outcomes import CannotTell, FailureClass, Foreign, LookupResult, Unprepared, require_value
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy
from execution.intents.manual_tasks import FINISH_BY_HAND, TAKE_AWAY_BY_HAND
from execution.ports import Application, MailMessage, Ports, Service, ServiceRecords

PROVISION: Final = "propose_provisioning"
SYSTEM: Final = "services"
APPROVAL: Final = "PROVISIONING_APPROVAL"
RECORD: Final = "CREATE_SERVICE_RECORD"
CANCEL: Final = "CANCEL_SERVICE_RECORD"
ENTITLE: Final = "ENTITLE_CUSTOMER"
WELCOME: Final = "WELCOME_CUSTOMER"

_PLACE: Final = re.compile(r"\{([a-z]+)\}")

BY_ROW: Final = LookupContract(
    strength="strong",
    covers="every row with our key, and any other entitlement of the application",
    authority="without read permission the query fails instead of returning no rows",
    cache_bypass="reads directly from the database that is written to",
)


def services_of(ports: Ports, context: StepContext) -> ServiceRecords:
    """The service's own tables. Raises Unprepared."""
    return require_value(ports.services.get(ProvisionParams.of(context.params).service), "service_not_configured")


async def read_application(ports: Ports, context: StepContext) -> Application:
    """Read the current application. Raises Unprepared if it is unreadable or missing."""
    wanted = ProvisionParams.of(context.params)
    found = await services_of(ports, context).application(wanted.application_id)
    if isinstance(found, CannotTell):
        lasting = FailureClass.BUSINESS if found.hopeless else FailureClass.TRANSIENT
        raise Unprepared(lasting, found.code, found.retry_after_s)
    if found is None:
        raise Unprepared(FailureClass.BUSINESS, "application_unknown")
    return found


async def require_ready_application(ports: Ports, context: StepContext, application: Application) -> None:
    """Raise Unprepared if the application is not ready. An operator can correct it and retry."""
    wanted = ProvisionParams.of(context.params)
    standing = {
        "not_approved": application.approved_version == wanted.version,
        "not_signed": application.signed_version == wanted.version,
        "material_differs": application.material_version == wanted.version,
        "not_paid": application.paid,
    }
    for code, is_so in standing.items():
        if not is_so:
            raise Unprepared(FailureClass.BUSINESS, code)
    services = services_of(ports, context)
    entitled = await services.observe_entitlement(key="", application_id=wanted.application_id)
    if isinstance(entitled, Foreign):
        raise Unprepared(FailureClass.BUSINESS, entitled.code)
    if wanted.text:
        await prepare_welcome_mail(ports, context, _service_record(context, application)).close()


def _service_record(context: StepContext, application: Application) -> Service:
    return Service(
        key=context.marker,
        application_id=application.application_id,
        version=ProvisionParams.of(context.params).version,
        customer=application.customer,
        product=application.product,
        email=application.email,
        command_id=context.root_id,
    )


async def read_service_record(ports: Ports, context: StepContext) -> Service:
    """Read the service record. Raises Unprepared if there is none."""
    record = require_value(context.receipts.get(RECORD), "record_missing")
    return _require_record(await services_of(ports, context).recorded(key=record.resource_id))


def _require_record(found: Service | CannotTell | None) -> Service:
    if isinstance(found, CannotTell):
        raise Unprepared(FailureClass.TRANSIENT, found.code, found.retry_after_s)
    return require_value(found, "record_missing")


async def _prepare_record(ports: Ports, context: StepContext) -> Prepared:
    application = await read_application(ports, context)
    await require_ready_application(ports, context, application)
    return services_of(ports, context).record(_service_record(context, application))


async def _prepare_cancellation(ports: Ports, context: StepContext) -> Prepared:
    return services_of(ports, context).cancel(key=context.marker)


async def _prepare_entitlement(ports: Ports, context: StepContext) -> Prepared:
    return services_of(ports, context).entitle(replace(await read_service_record(ports, context), key=context.marker))


async def _find_record(ports: Ports, context: StepContext) -> LookupResult:
    return await services_of(ports, context).observe_record(key=context.marker, status="open")


async def _find_cancelled(ports: Ports, context: StepContext) -> LookupResult:
    return await services_of(ports, context).observe_record(key=context.marker, status="cancelled")


async def _find_entitlement(ports: Ports, context: StepContext) -> LookupResult:
    application_id = ProvisionParams.of(context.params).application_id
    return await services_of(ports, context).observe_entitlement(key=context.marker, application_id=application_id)


async def _welcome_mail(ports: Ports, context: StepContext) -> Prepared:
    """Read the address from the entitlement, so that it is never stored in the journal."""
    entitlement = require_value(context.receipts.get(ENTITLE), "entitlement_missing")
    return prepare_welcome_mail(
        ports, context, _require_record(await services_of(ports, context).entitled(key=entitlement.resource_id))
    )


def prepare_welcome_mail(ports: Ports, context: StepContext, service: Service) -> Prepared:
    """Prepare the welcome email. Raises Unprepared if it cannot be sent."""
    wanted = ProvisionParams.of(context.params)
    message = MailMessage(
        message_id=message_id(context),
        recipients=(service.email,),
        subject=fill_template(wanted.subject, service),
        text=fill_template(wanted.text, service),
    )
    return prepare_mail(ports, context, message)


def fill_template(text: str, service: Service) -> str:
    """Replace the placeholders in a template."""
    said = {"customer": service.customer, "product": service.product, "application": service.application_id}
    return _PLACE.sub(lambda place: said.get(place[1], place[0]), text)


async def approval_subject(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
    """Return what the approver sees. The email address is masked."""
    wanted, service = ProvisionParams.of(context.params), await read_service_record(ports, context)
    application = await read_application(ports, context)
    name, _, domain = service.email.partition("@")
    return {
        **subject_from_plan(context.params),
        "title": f"{service.product} for {service.customer}",
        "customer": service.customer,
        "product": service.product,
        "facts": {
            "approved_version": application.approved_version,
            "signed_version": application.signed_version,
            "material_version": application.material_version,
            "paid": application.paid,
            "changed_at": application.changed_at,
            "source": "remit_applications",
        },
        "recipients": [f"{name[:1]}…@{domain}"] if wanted.text else [],
        "webhooks": [],
        "message": fill_template(wanted.text, service),
        "target": {"site": wanted.service, "slug": wanted.application_id, "url": "", "mode": "provision"},
    }


def subject_from_plan(frozen: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the part of the approval that comes from the frozen plan."""
    wanted = ProvisionParams.of(frozen)
    return {
        "service": wanted.service,
        "application_id": wanted.application_id,
        "version": wanted.version,
        "proposal_hash": wanted.proposal_hash,
    }


PROVISIONING_APPROVAL: Final[ApprovalGate[Ports]] = ApprovalGate(
    name=APPROVAL,
    guards=ENTITLE,
    subject=approval_subject,
    planned=subject_from_plan,
    summary="a person approves the customer and product",
)

CREATE_SERVICE_RECORD: Final[StepDefinition[Ports]] = StepDefinition(
    name=RECORD,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        operation="record",
        forward=_prepare_record,
        observe=_find_record,
        repeat=ResendPolicy.BY_KEY,
        lookup=BY_ROW,
        per_site=True,
    ),
    compensation=Action(
        system=SYSTEM,
        operation="cancel",
        forward=_prepare_cancellation,
        observe=_find_cancelled,
        repeat=ResendPolicy.BY_KEY,
        retry=RetryPolicy(attempts_max=5, base_s=2.0),
        lookup=BY_ROW,
        per_site=True,
    ),
    compensation_type=CANCEL,
    compensable_while="no entitlement has been granted from the record",
    resource=service_resource,
    on_refused=OnRefused.REVIEW,
    receipt_columns=("status",),
    summary="create a service record if this version is approved, signed, prepared and paid",
    manual="look up the record by its key; set its status to cancelled if no entitlement was granted",
)

ENTITLE_CUSTOMER: Final[StepDefinition[Ports]] = StepDefinition(
    name=ENTITLE,
    effect=EffectClass.PIVOT,
    action=Action(
        system=SYSTEM,
        operation="entitle",
        forward=_prepare_entitlement,
        observe=_find_entitlement,
        repeat=ResendPolicy.BY_KEY,
        lookup=BY_ROW,
        per_site=True,
    ),
    resource=service_resource,
    on_refused=OnRefused.UNWIND,
    on_exhausted=OnRefused.REVIEW,
    receipt_columns=("status",),
    summary="grant the entitlement",
    manual="check whether the application has an active entitlement",
)

WELCOME_CUSTOMER: Final[StepDefinition[Ports]] = StepDefinition(
    name=WELCOME,
    effect=EffectClass.IRREVERSIBLE,
    action=send_once_action(MAIL, "welcome", _welcome_mail),
    resource=service_resource,
    when=lambda params: bool(params["text"]),
    on_refused=OnRefused.REVIEW,
    on_exhausted=OnRefused.REVIEW,
    receipt_columns=("accepted",),
    evidence=mail_evidence,
    summary="send the welcome email",
    manual="before resending, look for the ID in the Message-ID or X-Remit-Message-ID header of sent mail",
)

SERVICE_PROVISION_V1: Final[SagaDefinition[Ports]] = SagaDefinition(
    name="SERVICE_PROVISION",
    version=1,
    intent=PROVISION,
    operation="provision",
    past="opened",
    summary="provision the service that a customer applied for, after approval",
    target="service/{service}/{application_id}",
    follow_ups=(FINISH_BY_HAND, TAKE_AWAY_BY_HAND),
    parts=(CREATE_SERVICE_RECORD, PROVISIONING_APPROVAL, ENTITLE_CUSTOMER, WELCOME_CUSTOMER),
)


def provisioning_intent(settings: ProvisionSettings) -> CatalogEntry:
    """The intent `propose_provisioning` of an installation with that configuration."""
    return CatalogEntry(
        name=SERVICE_PROVISION_V1.intent,
        operation=SERVICE_PROVISION_V1.operation,
        system="remit",
        object_kind=SERVICE,
        definition=replace(
            SERVICE_PROVISION_V1, deadline_s=settings.deadline_s, approval_ttl_s=settings.approval_ttl_s
        ),
        plan=partial(plan_provisioning, settings),
        policy=partial(provisioning_policy_hash, settings),
        least=partial(risk_minimum, settings),
    )
