"""Finds the mistakes that types cannot: unknown names in expressions, and keys that contradict each other."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from execution.secrets.names import is_credential_header
from server.intents.declared import schema
from server.intents.declared.expressions import (
    Expression,
    Reference,
    nested_strings,
    reads_any_name,
    root_names,
    split_template,
    template_references,
)
from server.intents.declared.objects.filesystem import PROBES
from server.intents.declared.schema import OUTCOMES, InvalidDeclaration, require, suggest_spelling

Names = Mapping[str, Any]
"""The names in scope, as a tree. Anything may follow a name whose value is None."""
RESPONSE: Final = dict.fromkeys(("status", "headers", "body", "text", "is_error"))
_PAGING: Final = dict.fromkeys(("page", "offset", "cursor"))
_SENT: Final = ("headers", "query")
_WITHOUT_REQUEST: Final = {"match", "gone", "conflict", "pending", "failed", "failure_reason"}
_MISTYPED_TEMPLATE: Final = re.compile(r"(?:\{\s*|\$\(?)((?:args|results|settings|secrets|keys)(?:\.\w+)+)")
_SYNTAX: Final = "Correct the expression. Write strings as 'text', and numbers and booleans in backticks, as in `5`."
_EACH_HINT: Final = "Only a step with for_each has it."
_HINTS: Final = {
    "secrets": "Only [systems] can use secrets. Move the credential there.",
    "token": "Only a system's headers and query can use it, if the system has token or oauth.",
    "jwt": "Only a token request with token.jwt can use it.",
    "results": "Only earlier steps and checks have results, and a step's own for a lookup whose request uses it. A "
    "field must be in the step's result and, if its lookup has items, be read from item or repeated in lookup.result. "
    "Outside its loop, the result of a step with for_each is a list, as in results.STEP[*].id.",
    **dict.fromkeys(("true", "false", "null"), "Write it in backticks, as in `true`."),
}


def validate_declaration(declaration: schema.Declaration) -> set[Reference]:
    """Return the settings and secrets that the declaration uses. Raises InvalidDeclaration."""
    validator = DeclarationValidator(declaration)
    validator.run()
    return validator.used


class DeclarationValidator:
    """Checks the calls and expressions of a declaration, or of a table that extends one."""

    def __init__(self, declaration: schema.Declaration) -> None:
        self.declaration = declaration
        self.used: set[Reference] = set()

    def run(self) -> None:
        declaration = self.declaration
        arguments = {"args": _argument_names(declaration.arguments)}
        for name in declaration.key:
            require(
                name in arguments["args"],
                "key",
                f'"{name}" is not an argument',
                suggest_spelling(name, arguments["args"]),
            )
        self.check_target(arguments["args"])
        if name := declaration.object_version or "":
            valid = name in declaration.arguments and declaration.arguments[name].type == "integer"
            require(valid, "object_version", f'"{name}" is not an integer argument', "Name one that is.")
        self.check_templates("title", declaration.title, arguments)
        for name, system in declaration.systems.items():
            self.validate_system(name, system)
        results: dict[str, Any] = {}
        names: dict[str, Any] = dict.fromkeys(("settings", "key", "command_id", "place", "accepted_at"))
        keys = dict.fromkeys(step.name for step in declaration.steps if step.for_each is None)
        names |= {**arguments, "results": results, "keys": keys}
        for check in declaration.checks:
            key = f"checks.{check.name}"
            self.check_call(key, check, names)
            response = {**RESPONSE, "item": None} if check.is_remote else {}
            self.check_expressions(key, check, ("require", "html"), names | response)
            fix = "Remove html or erasable."
            require(not (check.html and declaration.erasable), f"{key}.html", "is stored apart from the command", fix)
            results[check.name] = dict.fromkeys(check.result)
        both = declaration.current and declaration.watch
        require(
            not both, "watch", "cannot be combined with current", "Use current for one object, or watch for several."
        )
        if declaration.current:
            self.check_read("current", declaration.current, names)
        for step in declaration.steps:
            key = f"steps.{step.name}"
            own = self.names_in_step(step, names)
            self.check_flow(key, step, own)
            self.check_write(key, step, step, {**own, "picture": None} if step.each_picture else own)
            # Outside its loop, the result of a repeated step is a list, which has no fields.
            results[step.name] = {} if step.for_each else dict.fromkeys(step.recoverable_fields)
            if step.compensation:
                self.check_write(f"{key}.compensation", step.compensation, step, self.names_in_step(step, names))
        for name, read in declaration.watch.items():
            for field in sorted(read.model_fields_set & {"guard", "title", "dry_run"}):
                raise InvalidDeclaration(f"watch.{name}.{field}", "applies only to current", "Remove it.")
            self.check_read(f"watch.{name}", read, names)
        self.check_side_effects(names)
        self.check_warnings(names)
        self.check_picture_steps()
        self.check_limits()
        for number, entry in enumerate(declaration.undo or (), 1):
            self.check_undo(f"undo.{number}", entry, names | self.state_names("before"), arguments)

    def check_target(self, arguments: Names) -> None:
        declaration = self.declaration
        for name in declaration.target:
            require(name in arguments, "target", f'"{name}" is not an argument', suggest_spelling(name, arguments))
        fix = "Add target, naming the argument that identifies what is locked."
        require(declaration.target or not declaration.exclusive, "exclusive", "needs a target", fix)

    def names_in_step(self, step: schema.StepTable, names: Names) -> Names:
        """In a loop, add the item, and the keys and results of the steps for the same item."""
        if step.for_each is None:
            return names
        key, arguments = f"steps.{step.name}.for_each", self.declaration.arguments
        lists = [name for name, argument in arguments.items() if "[]" in argument.type]
        fix = suggest_spelling(step.for_each, lists) if lists else 'Declare one, with a type such as "object[]".'
        require(step.for_each in lists, key, "is not the name of a list argument", fix)
        fix = f"Set max_items in arguments.{step.for_each}."
        require(arguments[step.for_each].max_items, key, "needs the length of the longest list", fix)
        require(not step.each_picture, key, "cannot be combined with each_picture", "Remove one.")
        results, keys = dict(names["results"]), dict(names["keys"])
        for other in self.declaration.steps:
            if other.for_each == step.for_each:
                keys[other.name] = None
                if other.name in results:
                    results[other.name] = dict.fromkeys(other.recoverable_fields)
        return {**names, "each": names["args"][step.for_each], "results": results, "keys": keys}

    def check_flow(self, key: str, step: schema.StepTable, names: Names) -> None:
        available = {name: names[name] for name in ("args", "results", "each") if name in names}
        self.check_expressions(key, step, ("when",), available)
        if step.when:
            reads_all = ("results",) in Expression(step.when).references()
            require(not reads_all, f"{key}.when", "results needs a name", "Write results.STEP.FIELD.")
        if step.same_loop:
            self.check_same_loop(f"{key}.same_loop", step)
        if self.declaration.reads and step is self.declaration.steps[0]:
            problem = "cannot repeat or depend on results, because current and watch are compared around it"
            require(not (step.for_each or step.is_decided_late), key, problem, "Use a check instead of them.")

    def check_same_loop(self, key: str, step: schema.StepTable) -> None:
        position = self.declaration.steps.index(step)
        loop_list = self.declaration.steps[position - 1].for_each if position else None
        fix = "Remove it from the first step of a loop, which needs only for_each."
        require(loop_list, key, "does not follow a step with for_each", fix)
        fix = f'Set for_each = "{loop_list}" in this step too.'
        require(step.for_each == loop_list, key, "needs the same list as the step before it", fix)

    def check_side_effects(self, names: Names) -> None:
        declaration = self.declaration
        if declaration.not_stored:
            require(declaration.reads, "not_stored", "has nothing to compare", "Add current or watch.")
            states = {**names, **self.state_names("before", "after")}
            self.check_references("not_stored", declaration.not_stored, states, template=False)
        if changes := declaration.changes:
            require(declaration.reads, "changes", "has no objects that are read", "Add current or watch.")
            known = {**names, **self.state_names("before")}
            self.check_references("changes.names", changes.names, known, template=False)
        if read_paths := declaration.affects:
            require(
                read_paths.is_remote, "affects", "has nothing to call", 'Add request = "GET /path" or tool = "NAME".'
            )
            self.check_call("affects", read_paths, names, *declaration.steps[:1])
            self.check_expressions("affects", read_paths, ("value",), {**names, **RESPONSE})

    def check_warnings(self, names: Names) -> None:
        for number, warning in enumerate(self.declaration.warn, 1):
            key = f"warn.{number}"
            if warning.is_remote:
                self.check_call(key, warning, names, *self.declaration.steps[:1])
            self.check_expressions(key, warning, ("read_when",), names)
            response = RESPONSE if warning.is_remote else {}
            self.check_expressions(key, warning, ("when", "names"), {**names, **response})

    def check_picture_steps(self) -> None:
        html = self.declaration.arguments_of_type("html")
        for step in (step for step in self.declaration.steps if step.each_picture is not None):
            key = f"steps.{step.name}.each_picture"
            fix = suggest_spelling(str(step.each_picture), html)
            require(step.each_picture in html, key, "is not an argument of the type html", fix)
            is_plain = step.harmless and not (step.when or step.lookup or step.compensation)
            require(is_plain, key, "needs a harmless step", "Set harmless, and remove when, lookup and compensation.")
            require("url" in step.result, key, "needs the picture's URL", 'Add result = { url = "body.url" }.')
            require(step is not self.declaration.steps[-1], key, "is in the last step", "Add one that sends the HTML.")

    def check_limits(self) -> None:
        declaration = self.declaration
        uploaded = {step.each_picture for step in declaration.steps}
        for name, table in declaration.limits.items():
            key = f"limits.{name}"
            fix = suggest_spelling(name, declaration.arguments)
            require(name in declaration.arguments, key, "is not an argument", fix)
            self.check_templates(key, table.model_dump(), {"settings": None})
            if name in declaration.arguments_of_type("html"):
                require(name in uploaded, key, "has no step that uploads its pictures", "Add one with each_picture.")

    def state_names(self, *sides: str) -> dict[str, Any]:
        declaration = self.declaration
        return dict.fromkeys(sides if declaration.reads else (), dict.fromkeys(declaration.watch) or None)

    def check_read(self, key: str, read: schema.CurrentValueTable, names: Names) -> None:
        for at, call in ((key, read), (f"{key}.instead", read.instead)):
            if call is None:
                continue
            require(call.is_remote, at, "has nothing to call", 'Add request = "GET /path" or tool = "NAME".')
            for field in sorted(call.model_fields_set & {"item", "result"}):
                raise InvalidDeclaration(f"{at}.{field}", "does not apply here", "Select the current value with value.")
            self.check_call(at, call, names, *self.declaration.steps[:1])
            self.check_expressions(at, call, ("value",), {**names, **RESPONSE})
        self.check_expressions(key, read, ("unreadable",), {**names, **RESPONSE})
        for number, further in enumerate(read.then, 1):
            self.check_further_read(f"{key}.then.{number}", further, {**names, "first": None})
        _check_only_with(key, read, "inspector", ("probes",))
        _check_only_with(key, read, "object", ("inspector",))
        for name, probe in read.probes.items():
            require(name in PROBES, f"{key}.probes.{name}", "unknown key", suggest_spelling(name, PROBES))
            require(probe.tool, f"{key}.probes.{name}", "has nothing to call", 'Add tool = "NAME".')
            self.check_call(f"{key}.probes.{name}", probe, {**names, "object": None}, *self.declaration.steps[:1])
        self.check_expressions(key, read, ("dry_run",), {"args": names["args"]})
        self.check_templates(f"{key}.object", read.object, {"args": names["args"]})
        self.check_templates(f"{key}.title", read.title, {"args": names["args"], "before": None})
        self.check_expressions(key, read, ("proposed",), {**names, **self.state_names("before")})
        if read.proposes_from_state:
            fix = 'Add value = "text" or value = "body", and remove partial.'
            require(read.value and not read.partial, f"{key}.proposed", "reads before, so it needs value", fix)

    def check_further_read(self, key: str, read: schema.FurtherReadTable, names: Names) -> None:
        require(read.is_remote, key, "has nothing to call", 'Add request = "GET /path" or tool = "NAME".')
        self.check_call(key, read, names, *self.declaration.steps[:1])
        self.check_expressions(key, read, ("when",), names)
        self.check_expressions(key, read, ("value",), {**names, **RESPONSE})

    def check_undo(self, key: str, entry: schema.UndoTable, names: Names, arguments: Names) -> None:
        self.check_expressions(key, entry, ("when",), {**arguments, **self.state_names("before")})
        require(not entry.lookup, f"{key}.lookup", "does not apply here", "Remit compares current or watch. Use match.")
        if entry.is_remote:
            require(not entry.refuse, f"{key}.refuse", "cannot be combined with a call", "Give it its own entry.")
            self.check_write(key, entry, self.declaration.steps[0], names)
            self.check_expressions(key, entry, ("match",), {**names, **self.state_names("after")})
        else:
            fix = 'Add tool = "NAME" or a request, a note about what stays, or a reason to refuse.'
            require(entry.note or entry.refuse, key, "has nothing to call", fix)

    def validate_system(self, name: str, system: schema.SystemTable) -> None:
        key = f"systems.{name}"
        require(re.fullmatch(r"[a-z0-9_-]{1,64}", name), key, "invalid name", "Use only a-z, 0-9, _ and -.")
        require(bool(system.url) != bool(system.command), key, "needs either url or command", "Set exactly one.")
        logins = [system.bearer, system.basic, system.oauth, system.token, system.sign_in]
        fix = "Keep one of bearer, basic, oauth, token and sign_in. A fetched token is a bearer token by default."
        require(logins.count(None) >= len(logins) - 1, key, "has several logins", fix)
        _check_only_with(key, system, "url", ("bearer", "basic", "oauth", "token", "sign_in", "headers", "query"))
        _check_only_with(key, system, "command", ("env", "env_files", "hide_home", "roots", "search_path"))
        _check_header_names(f"{key}.headers", system.headers)
        configured = dict.fromkeys(("settings", "secrets"))
        fetched = {"token": None} if system.oauth or system.token else {}
        for field, templates in system.templates().items():
            if field != "token":
                self.check_templates(f"{key}.{field}", templates, configured | (fetched if field in _SENT else {}))
        if system.token:
            self.check_token_request(f"{key}.token", system.token, configured)
        self.check_expressions(key, system, (*OUTCOMES, "error_code"), RESPONSE)
        if system.probe:
            fix = 'Add request = "GET /path" or tool = "NAME".'
            require(system.probe.is_remote, f"{key}.probe", "has nothing to call", fix)
            self.check_call(f"{key}.probe", system.probe.model_copy(update={"system": name}), {"settings": None})
        credentials = {
            "bearer": system.bearer,
            "basic.password": system.basic and system.basic.user + system.basic.password,
            "token.jwt.key": system.token and system.token.jwt and system.token.jwt.key,
            "oauth.client_secret": system.oauth and system.oauth.client_secret,
            **{f"headers.{name}": text for name, text in system.headers.items() if is_credential_header(name)},
        }
        fix = 'Write "${secrets.NAME}", and set NAME_file or NAME_env in remit.toml.'
        for field, template in credentials.items():
            is_secret = template is None or not root_names(template).isdisjoint({"secrets", "token"})
            require(is_secret, f"{key}.{field}", "must be a secret", fix)

    def check_token_request(self, key: str, token: schema.TokenTable, names: Names) -> None:
        fix = 'Write "POST /path" or "GET /path". Put another host in token.url.'
        require(re.fullmatch("(GET|POST)( /[^#\n]*)?", token.request), f"{key}.request", "invalid request", fix)
        _check_body(key, token.call)
        _check_header_names(f"{key}.headers", token.headers)
        self.check_templates(f"{key}.url", token.url, names)
        self.check_templates(key, token.call.templates(), {**names, "jwt": None} if token.jwt else names)
        self.check_expressions(key, token, ("value", "expires", "expired"), RESPONSE)
        if token.jwt:
            self.check_templates(f"{key}.jwt", token.jwt.model_dump(), names)
            fix = "Use ${jwt} in the token's form, json or headers."
            require("jwt" in root_names(token.call.templates()), f"{key}.jwt", "is never sent", fix)

    def check_write(self, key: str, write: schema.WriteTable, step: schema.StepTable, names: Names) -> None:
        require(write.is_remote, key, "has nothing to call", 'Add request = "POST /path" or tool = "NAME".')
        self.check_templates(f"{key}.expected_version", write.expected_version, names)
        self.check_call(key, write, {**names, "expected_version": None} if write.expected_version else names, step)
        _check_header_names(f"{key}.idempotency_header", filter(None, [write.idempotency_header]))
        if write.tool and write.expected_version:
            sent = "expected_version" in root_names(write.arguments)
            require(sent, f"{key}.expected_version", "is never sent", "Use ${expected_version} in arguments.")
        lookup, key = write.lookup, f"{key}.lookup"
        if lookup is None:
            return
        if self.declaration.state_lookup and write is self.declaration.steps[0]:
            fix = "Give the lookup a request or tool."
            require(len(self.declaration.steps) == 1, key, "can compare before and after only for a single step", fix)
            others = lookup.model_fields_set - {"match", "exact"}
            require(not others, key, "can only have match and exact if it makes no call", fix)
            self.check_expressions(key, lookup, ("match",), {**names, **self.state_names("before", "after")})
            return
        if write is step and _follows_own_result(step):
            names = {**names, "results": {**names["results"], step.name: dict.fromkeys(step.result_fields)}}
        self.check_call(key, lookup, {**names, **_PAGING} if lookup.items else names, write, step)
        self.check_expressions(key, lookup, ("items", "next_url", "cursor", "more"), {**names, **RESPONSE, **_PAGING})
        on_item = ("match", "conflict", "pending", "failed", "failure_reason")
        self.check_expressions(key, lookup, on_item, {**names, **RESPONSE, "item": None})
        if not lookup.is_remote:
            inherits = write is not step and step.lookup and lookup.model_fields_set <= _WITHOUT_REQUEST
            require(inherits, key, "has nothing to call", 'Add request = "GET /path" or tool = "NAME".')
        _check_only_with(key, lookup, "items", ("next_url", "cursor", "more", "first_page", "pages_max"))
        fix = 'Add a condition that only this effect meets, such as match = "item.reference == key".'
        require(lookup.match or lookup.gone, f"{key}.match", "is required: a response alone proves nothing", fix)
        require(
            not lookup.items or reads_any_name(lookup.match or "@", "item"), f"{key}.match", "must test each item", fix
        )
        paired = bool(lookup.cursor) == ("cursor" in root_names(lookup.templates()))
        require(
            paired,
            f"{key}.cursor",
            "paging is incomplete",
            (
                "Set cursor to an expression that reads the next page's token from the response, and use "
                "${cursor} in the request."
            ),
        )
        self.finds_own_effect(key, lookup, write, step)

    def finds_own_effect(
        self, key: str, lookup: schema.LookupTable, write: schema.WriteTable, step: schema.StepTable
    ) -> None:
        """A lookup that cannot find its write causes a duplicate, and one that finds any write skips its own."""
        searched = root_names(lookup.templates()) | {name for name, *_ in Expression(lookup.match or "@").references()}
        sent = root_names(write.templates()) | ({"key"} if write.idempotency_header else set())
        steps = self.declaration.steps
        so_far = template_references([each.templates() for each in steps[: steps.index(step) + 1]])
        if "key" in searched - sent and not (write is step and ("keys", step.name) in so_far):
            other = "args" if write is step else f"keys.{step.name}, which is the step's key"
            fix = f"Add ${{key}} to the write, or search by {other}."
            raise InvalidDeclaration(key, "searches by key, but the write does not send its key", fix)
        if lookup.items and sent & {"args", "key", "each"} and searched <= {"item", *RESPONSE, *_PAGING}:
            fix = 'Compare with key or an argument, without quotes, as in match = "item.reference == key".'
            raise InvalidDeclaration(f"{key}.match", "gives the same result for every command", fix)

    def check_call(self, key: str, call: schema.CallTable, names: Names, *parents: schema.CallTable) -> None:
        require(not (call.request and call.tool), key, "has both request and tool", "Remove one.")
        _check_body(key, call)
        _check_only_with(
            key, call, "request", ("query", "headers", "json_body", "form", "idempotency_header", "next_url")
        )
        _check_only_with(key, call, "tool", ("arguments", "schema_digest"))
        _check_header_names(f"{key}.headers", call.headers)
        self.check_templates(key, call.templates(), names)
        keys = (*OUTCOMES, "error_code") if isinstance(call, schema.WriteTable) else ("success", "absent")
        rules = tuple(rule for rule in keys if hasattr(call, rule))
        self.check_expressions(key, call, (*rules, "item"), {**names, **RESPONSE})
        self.check_expressions(key, call, ("result",), {**names, **RESPONSE, "item": None})
        if not call.is_remote:
            return
        systems, name = self.declaration.systems, self.declaration.system_of(call, *parents)
        named = len(systems) == 1 or any(each.system for each in (call, *parents))
        require(named, f"{key}.system", "is required if there are several systems", suggest_spelling("", systems))
        require(name in systems, f"{key}.system", f'there is no system "{name}"', suggest_spelling(name, systems))
        if call.request:
            require(systems[name].url, f"{key}.request", f'system "{name}" has no url', "Use tool instead.")
            methods = "POST|PUT|PATCH|DELETE|GET" if isinstance(call, schema.WriteTable) else "GET|HEAD|POST"
            fix = f'Write "METHOD /path", relative to the system\'s url. METHOD is {methods.replace("|", " or ")}.'
            require(re.fullmatch(f"({methods})( /[^#\n]*)?", call.request), f"{key}.request", "invalid request", fix)
            path = _fixed_text(call.request).partition("?")[0]
            fix = "Insert a value with ${args.NAME} or ${results.STEP.id}."
            require(not re.search(r"\{\w+\}|/:\w", path), f"{key}.request", "has a placeholder in its path", fix)
        if call.tool and "token" in root_names(systems[name].query):
            fix = "Send the token in a header."
            raise InvalidDeclaration(f"systems.{name}.query", "cannot send a fetched token to an MCP server", fix)
        for rule in rules if call.tool else ():
            fix = "Use a condition on is_error, text or body."
            require(not isinstance(getattr(call, rule), list), f"{key}.{rule}", "tools have no status codes", fix)

    def check_templates(self, key: str, templates: object, names: Names) -> None:
        _check_literal_keys(key, templates)
        for at, text in nested_strings(templates, key):
            self.check_references(at, text, names, template=True)
            if found := _MISTYPED_TEMPLATE.search(_fixed_text(text)):
                fix = f"Write ${{{found[1]}}} to insert the value, or ${{'TEXT'}} to keep the text."
                raise InvalidDeclaration(at, f'"{found[1]}" would be sent as text', fix)

    def check_expressions(self, key: str, table: schema.DeclarationTable, fields: Iterable[str], names: Names) -> None:
        for at, source in nested_strings({field: getattr(table, field) for field in fields}, key):
            fix = 'Remove the "${" and "}", and any quotes around them.'
            require("${" not in source, at, "is an expression, not a template", fix)
            self.check_references(at, source, names, template=False)

    def check_references(self, key: str, text: str, names: Names, *, template: bool) -> None:
        try:
            found = template_references(text) if template else Expression(text).references()
        except ValueError as error:
            raise InvalidDeclaration(key, str(error), _SYNTAX) from None
        for reference in found:
            known, root, dotted = names, reference[0], ".".join(reference)
            for name in reference:
                if name not in known:
                    hint = _EACH_HINT if name == root == "each" else _HINTS.get(root)
                    raise InvalidDeclaration(
                        key, f'"{dotted}" is not available here', hint or suggest_spelling(name, known)
                    )
                if known[name] is None:
                    break
                known = known[name]
            if root == "headers":
                require(dotted.islower(), key, "header names are in lower case", f"Write {dotted.lower()}.")
            if root in ("settings", "secrets"):
                require(reference[1:], key, f"{root} needs a name", f"Write {root}.NAME.")
                self.used.add(reference[:2])


def _follows_own_result(step: schema.StepTable) -> bool:
    try:
        return bool(step.results_in_lookup)
    except ValueError:
        return False  # the check of the templates reports their syntax


def _check_body(key: str, call: schema.CallTable) -> None:
    templates = call.templates() | {"multipart": call.multipart or call.files}
    given = [name for name in ("json", "form", "body", "body_base64", "multipart") if templates[name] is not None]
    require(len(given) < 2, key, f"has both {' and '.join(given[:2])}", "Remove one.")
    _check_only_with(key, call, "request", ("body", "body_base64", "multipart", "files"))
    if "multipart" in given:
        typed = "content-type" in map(str.lower, call.headers)
        require(not typed, f"{key}.headers", "Remit sets the Content-Type of a multipart body", "Remove that header.")
    fix = 'Write { filename = "a.txt", text = "${args.text}" }, or use base64 instead of text.'
    for name, value in (call.files or {}).items():
        for file in value if isinstance(value, list) else [value]:
            if isinstance(file, dict):
                for field in sorted(file.keys() - schema.FILE_KEYS):
                    raise InvalidDeclaration(
                        f"{key}.files.{name}.{field}", "unknown key", suggest_spelling(field, schema.FILE_KEYS)
                    )
            valid = file.keys() & {"text", "base64"} if isinstance(file, dict) else str(file).startswith("${")
            require(valid, f"{key}.files.{name}", "has no content", fix)


def _fixed_text(template: str) -> str:
    return "".join(part if isinstance(part, str) else "*" for part in split_template(template))


def _argument_names(arguments: schema.Arguments) -> Names:
    return {name: _argument_names(each.fields) if each.fields else None for name, each in arguments.items()}


def _check_only_with(key: str, table: schema.DeclarationTable, needed: str, fields: Iterable[str]) -> None:
    for field in sorted(table.model_fields_set.intersection(fields)):
        at = f"{key}.{type(table).model_fields[field].alias or field}"
        require(getattr(table, needed), at, f"applies only together with {needed}", f"Remove it or set {needed}.")


def _check_header_names(key: str, names: Iterable[str]) -> None:
    for name in names:
        require(re.fullmatch(r"[\w.-]+", name, re.ASCII), key, f'"{name}" is not a header name', "Correct it.")
        framing = name.lower() in ("host", "content-length", "transfer-encoding", "connection")
        require(not framing, key, f"Remit sets the {name} header", "Remove it.")


def _check_literal_keys(key: str, value: object) -> None:
    if isinstance(value, dict | list):
        for name, member in value.items() if isinstance(value, dict) else enumerate(value, 1):
            require("${" not in str(name), key, f'the name "{name}" is a template', "Use ${...} only in values.")
            _check_literal_keys(f"{key}.{name}", member)
