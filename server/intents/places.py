"""Validates `[intent.NAME.PLACE]` with the intent's settings model. Secrets stay unread until a worker uses them."""

import asyncio
import difflib
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, get_args

from pydantic import BaseModel, ValidationError, create_model

from execution.catalog import Place
from execution.intents import model as api
from execution.intents.user_code import UserCodeError, catch_user_errors
from server.configuration.loader import CONFIG_NAME, Config, ConfigError, ConfigSecret, SecretScriptError
from server.configuration.policy import risk_minimum_of
from server.configuration.settings import PlaceSection
from server.intents.loading import CONNECTOR_KEY, connector_name, load_connector, load_intent, load_server
from server.observability.logs import hide_in_logs

if TYPE_CHECKING:
    from server.intents.wrapped.compiler import WrappedServer

_SOURCES: Final = ("file", "env")


@dataclass(frozen=True, slots=True)
class SecretSource:
    """Where one secret of a place is stored."""

    config: Config
    section: str
    key: str
    file: str | None
    variable: str | None

    def read(self) -> ConfigSecret:
        """Read the current value. Raises ConfigError."""
        return self.config.secret(self.section, self.key, self.file, self.variable)


class _SecretReader:
    """Rereads a secret on each call, and keeps the last value while its file is being replaced."""

    def __init__(self, source: SecretSource) -> None:
        self._source = source
        self._last: ConfigSecret | None = None

    def __call__(self) -> str:
        try:
            self._last = self._source.read()
        except SecretScriptError as error:
            if self._last is None:
                from server.intents.scripted_secrets import as_unavailable

                raise as_unavailable(error) from None
        except ConfigError:
            if self._last is None:
                raise
        hide_in_logs([self._last])
        return self._last.value

    async def renew(self) -> None:
        """Run the secret's script again, if it has one. `Secret.renew` calls this."""
        if self._last is not None and self._last.is_from_script:
            from server.configuration.secret_scripts import renewing

            with renewing():
                await asyncio.to_thread(self)


def places_of(config: Config, intent: api.Intent | WrappedServer) -> dict[str, Place]:
    """Return the intent's places with validated settings. Raises ConfigError."""
    return validated_places(config, intent.name, intent.settings)


def validated_places(config: Config, name: str, model: type[BaseModel] | None) -> dict[str, Place]:
    """Return the places of `[intent.NAME]` with their settings as instances of the model. Raises ConfigError."""
    return {
        place: Place(
            settings=_validate_settings(config, model, section, values, name),
            least=risk_minimum_of(config.settings, place, name),
        )
        for place, section, values in _place_sections(config, name)
    }


def secret_sources(config: Config, *names: str) -> Iterator[SecretSource]:
    """Yield the secrets of those intents, or of all, without reading them. Raises ConfigError."""
    for name in names or config.settings.intent:
        model = (load_connector(config, name) or load_server(config, name) or load_intent(config, name)).settings
        for _, section, values in _place_sections(config, name):
            yield from _secret_sources_of(config, model, section, values) if model else ()


def known_secret_sources(config: Config) -> Iterator[SecretSource]:
    """Yield the secrets of the intents that are valid, for diagnostics."""
    for name in config.settings.intent:
        with suppress(ConfigError):
            yield from secret_sources(config, name)


def _place_sections(config: Config, name: str) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
    enabled = config.settings.intent[name]
    own_key = CONNECTOR_KEY if connector_name(config, name) else None
    for place, section in enabled.places().items():
        values = {key: value for key, value in (section.model_extra or {}).items() if key != own_key}
        yield place, f"intent.{name}.{place}" if enabled.tables() else f"intent.{name}", values


def _secret_sources_of(
    config: Config, model: type[BaseModel], section: str, values: Mapping[str, Any]
) -> Iterator[SecretSource]:
    for key in api.secret_fields(model):
        if key in _inherited_keys(model):
            continue
        where = f"{config.home / CONFIG_NAME}, {section}.{key}"
        fix = f"Set exactly one of {key}_file (a file with mode 0600) and {key}_env (an environment variable)."
        if key in values:
            raise ConfigError(where, f"a secret cannot be written in {CONFIG_NAME}", fix)
        file, variable = (values.get(f"{key}_{source}") for source in _SOURCES)
        given = [each for each in (file, variable) if each is not None]
        if len(given) == 1 and isinstance(given[0], str):
            yield SecretSource(config, section, key, file, variable)
        elif given or model.model_fields[key].is_required():
            raise ConfigError(where, "the secret needs one path or variable name" if given else "missing secret", fix)


def _validate_settings(
    config: Config, model: type[BaseModel] | None, section: str, values: Mapping[str, Any], name: str
) -> object:
    where = f"{config.home / CONFIG_NAME}, {section}"
    own_secrets = set(api.secret_fields(model)) - _inherited_keys(model)
    references = {f"{key}_{source}" for key in own_secrets for source in _SOURCES}
    plain = {key: value for key, value in values.items() if key not in references}
    if model is not None and "label" in plain:
        model = _with_label(model)
    _check_keys(where, model, plain, references)
    if model is None:
        return None
    for key, field in model.model_fields.items():
        if Path in (field.annotation, *get_args(field.annotation)) and isinstance(plain.get(key), str):
            plain[key] = config.path(plain[key]).resolve()
    secrets = {
        source.key: api.Secret(_SecretReader(source)) for source in _secret_sources_of(config, model, section, values)
    }
    if _inherited_keys(model):
        plain |= _values_of_site(config, where, config.settings.intent[name].for_site)
    if keys := getattr(model, "FROM_SYSTEM", ()):
        plain |= _values_of_system(config, where, config.settings.intent[name].for_system, keys, plain)
    try:
        with catch_user_errors(f"validating [{section}]"):
            try:
                return model.model_validate(plain | secrets, by_name=True, context=_context(config, name))
            except ValidationError as error:
                first = error.errors(include_input=False)[0]
    except UserCodeError:
        raise ConfigError(where, "a validator of the settings crashed", "Make it raise ValueError instead.") from None
    where = ".".join((where, *map(str, first["loc"])))
    if first["type"] == "missing":
        raise ConfigError(where, "this key is missing", f"Add `{first['loc'][-1]}` to [{section}].")
    raise ConfigError(where, first["msg"], "Correct the value.")


def _inherited_keys(model: type[BaseModel] | None) -> frozenset[str]:
    """Return the fields that come from `[site.NAME]`. The model says so itself, so that its module need not load."""
    return frozenset(getattr(model, "FROM_SITE", ()))


def _values_of_site(config: Config, where: str, name: str | None) -> dict[str, Any]:
    if name is None:
        raise ConfigError(f"{where}.for_site", "this key is missing", "Set it to the name of a [site.NAME].")
    site = config.settings.site[name]
    source = SecretSource(config, f"site.{name}", "password", site.password_file, site.password_env)
    password = api.Secret(_SecretReader(source))
    return {"site": name, "url": site.url, "user": site.user, "password": password, "network": config.network}


def _values_of_system(
    config: Config, where: str, name: str | None, keys: Collection[str], own: Collection[str]
) -> dict[str, Any]:
    if name is None:
        raise ConfigError(f"{where}.for_system", "this key is missing", "Set it to the name of an [intent.NAME].")
    for key in sorted(set(keys) & set(own)):
        raise ConfigError(f"{where}.{key}", f"this value comes from [intent.{name}]", "Remove it.")
    return {key: value for key, value in (config.settings.intent[name].model_extra or {}).items() if key in keys}


def _context(config: Config, name: str) -> dict[str, Any]:
    """Return what settings may know about their home. No policy hash covers it."""
    companions = {connector_name(config, each): each for each in sorted(config.settings.companions(name))}
    for_system = config.settings.intent[name].for_system
    return {"home": config.home, "system": name, "for_system": for_system, "companions": companions}


def _with_label(model: type[BaseModel]) -> type[BaseModel]:
    """An added step's page shows `label` as its destination, so the intent itself need not use that setting."""
    is_declared = any("label" in (name, field.alias) for name, field in model.model_fields.items())
    if is_declared or model.model_config.get("extra") == "allow":
        return model
    return create_model(model.__name__, __base__=model, label=(str, ""))


def _check_keys(where: str, model: type[BaseModel] | None, values: Mapping[str, Any], references: set[str]) -> None:
    fields = {} if model is None else model.model_fields
    keys = {field.alias or name for name, field in fields.items()} - _inherited_keys(model)
    for key in sorted(values.keys() & _inherited_keys(model)):
        raise ConfigError(
            f"{where}.{key}",
            "this value comes from the site's own section",
            "Remove it, and name the site with `for_site`.",
        )
    for key in sorted(keys & PlaceSection.model_fields.keys()):
        raise ConfigError(where, f"Remit uses the key `{key}` itself", "Rename that field of the intent's settings.")
    if model is not None and model.model_config.get("extra") == "allow":
        return
    valid = sorted({*keys, *references, *PlaceSection.model_fields} - set(api.secret_fields(model)))
    for key in sorted(values.keys() - keys - fields.keys()):
        near = difflib.get_close_matches(key, valid, n=1)
        fix = f"Did you mean `{near[0]}`?" if near else f"Valid keys: {', '.join(valid)}."
        raise ConfigError(f"{where}.{key}", "unknown key", fix)
