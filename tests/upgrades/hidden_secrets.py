"""Prints which of many secrets each part of Remit hides. It runs on a release and on today's code."""

import json
from contextlib import suppress
from itertools import product
from pkgutil import resolve_name

from remit import Secrecy, judge_values, mask_credentials


def definition(*places):
    """Return the definition from the first of its places, today's and earlier ones, that this Remit has."""
    for place in places[:-1]:
        with suppress(ModuleNotFoundError):
            return resolve_name(place)
    return resolve_name(places[-1])


Masker = definition("adapters.database.privacy.credentials:Masker", "adapters._database.privacy.credentials:Masker")
looks_secret = definition(
    "adapters.database.privacy.secret_names:looks_secret", "adapters._database.privacy.secret_names:looks_secret"
)
tool_title = definition("execution.intents.titles:tool_title", "execution.api._titles:tool_title")
is_secret_variable = definition(
    "server.setup.wrapping.environment:looks_secret", "server.wrapping._environment:looks_secret"
)
_split_url = definition("server.setup.wrapping.url_secrets:_split_url", "server.wrapping._url_secrets:_split_url")
stored_instead = definition(
    "server.intents.declared.responses.stored_values:stored_instead",
    "server.intents.declared._responses.stored_values:stored_instead",
    "server.intents.declared._stored_values:stored_instead",
)

NAMES = """
password passwd passphrase pwd pin otp cvv key keys token tokens secret secrets credentials auth authorization
cookie sig proxy_password signing_key
api_key api_keys api_tokens access_token client_secret private_key deploy_key wifi_key turn_key license_key secret_id
password_reset reset_code reset_key reset_token reset_id otp_reset_code app_reset_key password_confirmation password_key
password_hash authorization_header proxy_authorization session_id recovery_codes snmp_community secret_key_base
preset_password preset_token password_preset secretary_password password_secretary monkey_api_key gclid_secret
"""
TABLES = """
password_reset password_resets user_password_reset pw_reset otp_reset totp_reset app_reset wp_reset ldap_reset
signup_reset reset_requests account_recovery api_key api_keys ssh_keys access_token sessions user_sessions magic_link
invitations shares preset_shares preset_tokens secretary_sessions
"""
RANDOM = ("q7Lm2Xv9Rt4Bn8Kc" + "3Wd6Zp1Hs5Jf0YgA", "9b2f6c1d0e8a47b3" * 2, "3f2b8c1e-7a4d-4e9b-b6c5-0d1e2f3a4b5c")
VALUES = (*RANDOM, "tulip", "Maple!road42", "483920")
KEYS_IF_RANDOM = "project_key storage_key host_key token_id"


def spellings(names):
    for name in names.split():
        parts = name.split("_")
        yield from {name, name.upper(), "".join(parts), "-".join(parts), "".join(map(str.title, parts))}


def of_field(name, value):
    document = json.dumps({name: value})
    return {
        "column name": looks_secret(name, "users", {name: "integer" if value.isdigit() else "text"}),
        "column values": judge_values(name, [value], container="users").secrecy is Secrecy.SECRET,
        "setting": value not in Masker().value(value, [name]),
        "document": value not in Masker().value(document),
        "text": value not in mask_credentials(f"{name}={value}"),
        "title": value not in tool_title("save", {name: value}),
        "read back": value not in str(stored_instead({name: "other"}, {name: value}, ())),
        "variable": is_secret_variable(name, value),
        "option in a variable": is_secret_variable("OPTIONS", f"a=1;{name}={value}"),
        "path": value not in _split_url(f"https://example.test/{name}/{value}", has_login=True)[0],
    }


def of_table(table, column, value):
    types = dict.fromkeys([column, "user_id", "expires_at"], "text")
    judgment = judge_values(column, [value], container=table, is_key=column == "id", neighbours=types)
    return {"table name": looks_secret(column, table, types), "table values": judgment.secrecy is Secrecy.SECRET}


def hidden():
    fields = [*product(spellings(NAMES), VALUES), *product(spellings(KEYS_IF_RANDOM), RANDOM)]
    columns = product(spellings(TABLES), ("id", "code", "value", "hash", "session_id"), VALUES)
    for judge, inputs in ((of_field, fields), (of_table, columns)):
        for each in inputs:
            yield from ((part, *each) for part, is_hidden in judge(*each).items() if is_hidden)


if __name__ == "__main__":
    print(json.dumps(list(hidden())))
