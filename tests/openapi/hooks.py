"""Adjusts what Schemathesis sends and reports. docs/api.md explains each exception."""

import json
import os
import re
import zlib
from collections.abc import Iterator, Mapping, MutableMapping

import schemathesis
from schemathesis import Case, HookContext, Response
from schemathesis.core.failures import Failure
from schemathesis.openapi.checks import RejectedPositiveData

OWN_USER = os.environ["TOKEN_USER"]
# The name of an existing object, by the field or the part of a path that refers to one.
EXISTING: dict[str, str] = json.loads(os.environ["EXISTING"])

# The rules that JSON Schema cannot state, by the message with which the node enforces them.
UNSTATED_RULES = [
    r"^the time range from \S+ until \S+ is empty$",
    r"^`until` is not after `from`$",
    r"^cannot exclude the period: it must have started",
    r"^cannot (start a maintenance window|create a silence): host \S+ is not in this cluster$",
    r"^nothing was published; error 1 of",
]
# The document's description says that `maxLength` counts bytes; JSON Schema counts characters.
BYTE_LIMITS = (
    r"is \d+ bytes long; the limit is|must be a string of at most \d+ bytes|1 to \d+ bytes"
)
MIN_BYTE_LIMIT = 128


@schemathesis.hook
def before_call(_context: HookContext, case: Case, _kwargs: dict[str, object]) -> None:
    if case.meta and case.meta.generation.mode.is_positive:
        name_existing_objects(case)
    # The test's own user must keep its token and role.
    if case.path.startswith("/v1/users/") and case.path_parameters.get("name") == OWN_USER:
        case.path_parameters["name"] = "somebody-else"
    # With `follow`, the response has no end.
    if case.path == "/v1/events" and str(case.query.get("follow")).lower() in ("", "1", "true"):
        case.query["follow"] = "false"


def name_existing_objects(case: Case) -> None:
    """Redirects 2 in 3 requests, because a generated name leads only to 404."""
    if zlib.crc32(ascii((case.path_parameters, case.query, case.body)).encode()) % 3 == 0:
        return
    for part, name in re.findall(r"(\w+/\{(\w+)\})", case.path):
        if part in EXISTING:
            case.path_parameters[name] = EXISTING[part]
    for fields in (case.query, case.body):
        for name in ("host", "service"):
            if isinstance(fields, MutableMapping) and fields.get(name):
                fields[name] = EXISTING[name]


@schemathesis.hook
def filter_failure(_context: HookContext, failure: Failure, case: Case, response: Response) -> bool:
    """Returns whether a failure counts."""
    if not isinstance(failure, RejectedPositiveData) or response.status_code not in (400, 422):
        return True
    message = response.json()["error"]["message"]
    if re.search(BYTE_LIMITS, message):
        return not any(is_long_and_multibyte(text) for text in strings([case.query, case.body]))
    return not any(re.search(rule, message) for rule in UNSTATED_RULES)


def is_long_and_multibyte(text: str) -> bool:
    return not text.isascii() and len(text.encode(errors="replace")) > MIN_BYTE_LIMIT


def strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        yield from strings([*value.keys(), *value.values()])
    elif isinstance(value, list):
        for item in value:
            yield from strings(item)
