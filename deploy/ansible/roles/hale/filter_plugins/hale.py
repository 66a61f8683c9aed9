"""Filters that write Hale's files and arguments, so that no value becomes syntax, and read its errors."""

import datetime
import json
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

CLUSTER_PORT = 7118
HEALTH_TARGETS = ("url", "http", "tcp", "unix", "pid_file")
SCOPE_FLAGS = {"environments": "--environment", "services": "--service", "hosts": "--host"}


def as_text(value: object) -> "str | None":
    """Returns the text of a string, of a vault's string, or of what YAML took for a date."""
    if isinstance(value, datetime.date):
        return value.isoformat()
    if isinstance(value, str) or hasattr(value, "__ENCRYPTED__"):
        return str(value)
    return None


def word(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def toml_string(text: str) -> str:
    escaped = re.sub(r'["\\]', r"\\\g<0>", text)
    return '"' + re.sub(r"[\x00-\x1f\x7f]", lambda c: f"\\u{ord(c[0]):04X}", escaped) + '"'


def toml_key(key: object) -> str:
    text = word(key)
    return text if re.fullmatch(r"[A-Za-z0-9_-]+", text) else toml_string(text)


def toml_value(value: object, where: str) -> str:
    text = as_text(value)
    if text is not None:
        return toml_string(text)
    if isinstance(value, (bool, int, float)):
        return word(value)
    if isinstance(value, (list, tuple)):
        return "[" + ", ".join(toml_value(item, where) for item in value) + "]"
    if isinstance(value, Mapping):
        pairs = (
            f"{toml_key(k)} = {toml_value(v, where)}" for k, v in value.items() if v is not None
        )
        return "{ " + ", ".join(pairs) + " }"
    raise ValueError(f"cannot write hale_config.{where}: TOML has no value like {value!r}")


def toml_lines(table: "Mapping[Any, Any]", prefix: str) -> "Iterator[str]":
    """Yields a table's values and then its tables, sorted so that their order causes no restart."""
    sections = []
    for key, value in sorted(table.items(), key=lambda item: word(item[0])):
        path = prefix + toml_key(key)
        if isinstance(value, Mapping):
            sections.append((f"[{path}]", path, value))
        elif isinstance(value, list) and value and all(isinstance(v, Mapping) for v in value):
            sections.extend((f"[[{path}]]", path, item) for item in value)
        elif value is not None:
            yield f"{toml_key(key)} = {toml_value(value, path)}"
    for header, path, content in sections:
        yield "\n" + header
        yield from toml_lines(content, path + ".")


def toml(table: "Mapping[Any, Any]") -> str:
    """Returns a TOML document. Keys whose value is null are left out."""
    return "\n".join(toml_lines(table, ""))


def check_sections(checks: "list[Mapping[str, Any]]") -> "dict[str, object]":
    """Returns the configuration for hale_checks. A program is unprivileged unless it has a user."""
    health, others = [], []
    for given in checks:
        check = {key: value for key, value in given.items() if value is not None}
        if any(key in check for key in HEALTH_TARGETS):
            health.append(check)
        else:
            others.append({"user": "nobody", **check} if "argv" in check else check)
    # An empty list would replace the checks of hale.toml.
    return {"telemetry": {"health": health or None, "checks": others or None}}


def environment_file(variables: "Mapping[str, object]") -> str:
    """Returns the content of an EnvironmentFile, as systemd.exec(5) defines it."""
    lines = []
    for name, value in sorted(variables.items()):
        if value is not None:
            escaped = re.sub(r'["\\`$]', r"\\\g<0>", word(value))
            lines.append(f'{name}="{escaped}"')
    return "\n".join(lines)


def endpoint(address: str) -> str:
    return f"[{address}]:{CLUSTER_PORT}" if ":" in address else f"{address}:{CLUSTER_PORT}"


def user_add(user: "Mapping[str, Any]") -> "list[str]":
    """Returns the arguments of `hale` that add an entry of hale_users."""
    arguments = ["user", "add", word(user["name"]), f"--role={user['role']}"]
    if user.get("ttl"):
        arguments.append(f"--ttl={user['ttl']}")
    for key, flag in SCOPE_FLAGS.items():
        values = user.get(key) or []
        # The argument specification accepts a list as text with commas.
        names = values if isinstance(values, list) else word(values).split(",")
        arguments += [f"{flag}={word(name)}" for name in names]
    tags = user.get("tags") or {}
    return arguments + [f"--tag={word(name)}={word(value)}" for name, value in tags.items()]


def error(result: "Mapping[str, Any]") -> str:
    """Returns why a command with --json failed, without other output, which may hold a token."""
    try:
        reported = json.loads(result["stdout"])["error"]
        return "; ".join(filter(None, [reported["message"], reported.get("next")]))
    except (KeyError, TypeError, ValueError):
        return str(result.get("stderr") or "hale failed without a message")


def state(output: str) -> object:
    """Returns the JSON that `inspect` printed. Over SSH, warnings of sudo can surround it."""
    start = re.search(r'\{\s*"kind":', output)
    if not start:
        raise ValueError(f"cannot read the node's state from this output: {output[:300]}")
    return json.JSONDecoder().raw_decode(output, start.start())[0]


class FilterModule:
    def filters(self) -> "dict[str, Callable[..., object]]":
        return {
            "hale_toml": toml,
            "hale_check_sections": check_sections,
            "hale_environment_file": environment_file,
            "hale_endpoint": endpoint,
            "hale_user_add": user_add,
            "hale_error": error,
            "hale_state": state,
        }
