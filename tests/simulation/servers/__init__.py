"""Generated MCP servers, on which the pages and statuses of paired writes must be true.

A server is wrapped with default settings. If no name leads to its reads, the operator usually adds `--pair`. Four jobs
then go through their page, approval, write and undo, while a colleague edits the object, the server changes its context
or a message is lost. Everything runs in one process, on a clock that skips waits. Plans, reads that return prose, and a
PUT that merges lists or maps are not generated.
"""
