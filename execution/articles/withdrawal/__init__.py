"""The saga that unpublishes an article."""
