"""Turns an OpenAPI 3 or Swagger 2 description into tools for `remit wrap`."""
