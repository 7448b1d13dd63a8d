"""The only code that talks to external systems. To add an adapter:

1. Implement the port here. Send HTTP through `adapters.http.system`, which connects before the fence, limits sizes
   and times, and classifies outcomes. If an effect takes several requests, send them in sequence on that one connection
   (`adapters.http.writes`).
2. Declare its `Bounds` with the source of each number, a `LookupContract` for its reads, and a `probe()` for `remit
   doctor` (`execution.ports.probes`).
3. Add a fake server with fault injection to `server/simulation/sandbox/`, and run the port's suite in
   `tests/system/conformance/` against both the fake and the real system.
"""
