"""What is specific to PostgreSQL."""
