"""Sets up the database at a URL with the Remit on the path, prints the seconds, and removes Remit from it again."""

import json
import sys
import time
import uuid

from adapters._database.setup import preparation
from adapters._database.setup.plan import Request
from adapters._database.setup.url import parse_target
from server.machine import new_secret

schema = f"remit_{uuid.uuid4().hex[:8]}"
request = Request(saved=None, marker_schema=schema, new_password=new_secret, ask_password=lambda _: None, all_rows=True)
began = time.perf_counter()
with preparation.planned(parse_target(sys.argv[1]), request) as plan:
    plan.run()
    seconds = time.perf_counter() - began
    plan.take_back()
print(json.dumps({"seconds": seconds, "left_out": len(plan.settings.leave_out), "code": preparation.__file__}))
