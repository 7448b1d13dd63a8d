"""What an approver is shown of an article."""
