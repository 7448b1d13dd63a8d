"""The systems that `remit wrap NAME` enables: their intents, and what to ask the operator. See `systems/`.

`NAME.toml` is an ordinary intent file, and `NAME.setup.toml` has the keys that `setups.py` describes. List an intent in
Python under `SHIPPED` in `server/intents/loading.py`. Write a mock from the vendor's documentation in
`tests/testbeds/vendors/`, and run `remit intent test` against it.
"""
