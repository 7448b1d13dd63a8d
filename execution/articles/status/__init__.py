"""What a status says about an article."""
