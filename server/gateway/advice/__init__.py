"""What an agent is advised to do about its access, its limits and the setup."""
