# SPDX-License-Identifier: Apache-2.0
"""Reads YAML files whose values are all text, so that MAC addresses and serial numbers never become numbers."""
import re
from typing import Any, Iterable

import yaml  # type: ignore

from .host import Failure, Record

NOT_TEXT = re.compile(r"[\0\ud800-\udfff]")  # YAML can escape these, but no path or file can hold them


def load(content: str | bytes, what: str) -> Any:
    try:
        return yaml.load(content, yaml.BaseLoader)
    except yaml.YAMLError as error:  # its text quotes the file, which can hold secrets
        mark = getattr(error, "problem_mark", None)
        raise Failure(f"{what} is not valid YAML: check line {mark.line + 1 if mark else 1}") from None


def dump(record: Record) -> str:
    return str(yaml.safe_dump(record, sort_keys=False))


def mapping(value: Any, what: str, keys: Iterable[str]) -> Record:
    if not isinstance(value, dict):
        raise Failure(f"{what} must be a mapping with the fields {', '.join(keys)}")
    for key in value:
        if key not in keys:
            raise Failure(f"{what} has the unknown field '{key}': use {', '.join(keys)}")
    return value


def text(record: Record, key: str, pattern: str, example: str, required: bool = False) -> str:
    value = record.get(key, "")
    if (not isinstance(value, str) or NOT_TEXT.search(value)
            or ((value or required) and not re.fullmatch(pattern, value, re.ASCII))):
        raise Failure(f"{key} is {'invalid' if value else 'missing'}: use {example}")
    return value


def texts(record: Record, key: str, pattern: str, example: str) -> list[str]:
    values = record.get(key, [])
    return [text({key: value}, key, pattern, example, True)
            for value in (values if isinstance(values, list) else [values])]


def flag(record: Record, key: str) -> bool:
    return text(record, key, "true|false", "true or false") == "true"


def number(record: Record, key: str, low: int, high: int) -> str:
    value = text(record, key, r"[1-9]\d{0,5}", f"a number from {low} to {high}")
    if value and not low <= int(value) <= high:
        raise Failure(f"{key} is out of range: use a number from {low} to {high}")
    return value
