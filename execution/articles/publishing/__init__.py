"""The saga that publishes an article."""
