"""Signs operators in with a key, a passkey or a single-use link, and enrolls passkeys."""
