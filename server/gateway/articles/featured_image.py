"""Normalize the `featured_image` argument, so that equal images have equal fingerprints and no file is journaled."""

import re
from dataclasses import replace

from execution.proposal import IntakeRefused, Proposal
from server.gateway.errors import GatewayRefused, intake_refusal


def with_featured_image(proposal: Proposal) -> Proposal:
    """Write an ID as `media:ID`, and move the file of a `data:` URL to `files`. Raises GatewayRefused."""
    from execution.articles.publishing.content.data_urls import artifact_reference, decode_data_url

    source, files = str(proposal.arguments.get("featured_image", "")).strip(), {}
    if not source:
        return proposal
    if re.fullmatch(r"[0-9]+", source):
        source = f"media:{source}"
    elif source.startswith("data:"):
        try:
            content = decode_data_url(source, "featured_image")
        except IntakeRefused as error:
            raise GatewayRefused(intake_refusal(error, command_id=None)) from None
        source = artifact_reference(content)
        files[source] = content
    return replace(proposal, arguments={**proposal.arguments, "featured_image": source}, files=files)
