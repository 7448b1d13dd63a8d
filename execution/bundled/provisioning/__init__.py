"""The saga that provisions a customer's service."""
