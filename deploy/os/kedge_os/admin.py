# SPDX-License-Identifier: Apache-2.0
"""The first user of a new cluster's web UI. The installer leaves its hash, and the first boot creates it."""
import ctypes
import json
import os
import time
from typing import Any

from . import fields, host
from .host import Failure

PENDING = "/etc/kedge/admin.yaml"
NAME = "admin"
PASSWORD_MIN = 12
PASSES, MEMORY_KIB, SALT_BYTES, HASH_BYTES = 2, 19456, 16, 32  # as in features/identity/auth/password.c
HASH = r"\$argon2id\$v=19\$m=\d+,t=\d+,p=\d+\$[A-Za-z\d+/]{11,64}\$[A-Za-z\d+/]{6,128}"


def checked_password(password: str) -> str:
    if len(password) < PASSWORD_MIN:
        raise Failure(f"the password is too short: use at least {PASSWORD_MIN} characters")
    if not password.isprintable() or len(password.encode()) > 256:  # the limit of openssl passwd
        raise Failure("the password is invalid: use up to 256 printable characters")
    return password


def hash_of(password: str) -> str:
    """With the library that kedged uses."""
    secret, encoded, size = password.encode(), ctypes.create_string_buffer(256), ctypes.c_size_t
    if ctypes.CDLL("libargon2.so.1").argon2id_hash_encoded(
            PASSES, MEMORY_KIB, 1, secret, size(len(secret)), os.urandom(SALT_BYTES), size(SALT_BYTES),
            size(HASH_BYTES), encoded, size(len(encoded))):
        raise Failure("the password could not be hashed: the machine has too little memory")
    return encoded.value.decode()


def documents(name: str, password_hash: str) -> str:
    return "\n---\n".join(map(json.dumps, (
        {"kind": "user", "name": name, "role": "admin", "password-hash": password_hash},
        {"kind": "web-server", "name": "default", "enabled": True})))


def parse(value: Any) -> str:
    """The documents for the field `admin` of a seed file."""
    given = fields.mapping(value, "admin", ("name", "password", "password-hash"))
    try:
        name = fields.text(given, "name", r"[A-Za-z\d][\w.-]{0,62}", "letters, digits, '.', '_' and '-'") or NAME
        password = fields.text(given, "password", ".+", "one line")
        password_hash = fields.text(given, "password-hash", HASH, "the output of argon2 SALT -id -e")
        if bool(password) == bool(password_hash):
            raise Failure("set either password or password-hash")
        return documents(name, password_hash or hash_of(checked_password(password)))
    except Failure as error:
        raise Failure(f"admin: {error}") from None


def try_to_create() -> str:
    """Returns the problem, if any. A cluster that has users keeps them, and its choice about HTTP."""
    users = host.attempt("kedge", "user", "ls", "--json")
    if users.returncode != 0:
        return users.stderr.strip() or "kedge user ls failed"
    if json.loads(users.stdout)["resources"]:
        return ""
    done = host.attempt("kedge", "apply", "-f", "-", stdin=host.read(PENDING))
    return (done.stderr.strip() or "kedge apply failed") if done.returncode else ""


def create() -> None:
    reported = ""
    while problem := try_to_create():
        if problem != reported:
            print(f"The admin does not exist yet: {problem}", flush=True)
        reported = problem
        time.sleep(host.POLL_S)
    host.path(PENDING).unlink()
