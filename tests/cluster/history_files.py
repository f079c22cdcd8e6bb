# SPDX-License-Identifier: Apache-2.0
"""Writes a past into the metrics history (docs/internals/disk-format.md), because tests cannot wait for weeks."""
import math
import pathlib
import struct
import time

WEEK_S = 7 * 86400


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def key_of(text):
    key = 0xcbf29ce484222325
    for byte in text.encode():
        key = (key ^ byte) * 0x100000001b3 % 2 ** 64
    return key


def sealed(data):
    return data + struct.pack("<I", crc32c(data))


def write_hours(node, hours, rows_at):
    """The @hours before the current one. @rows_at(-1) returns {key: values} for the last of them."""
    directory, now, files = pathlib.Path(node.dir, "metrics"), int(time.time()) // 3600, {}
    for hour in range(-hours, 0):
        start, rows = (now + hour) * 3600, sorted(rows_at(hour).items())
        block = files.setdefault("hours-%d" % (start - start % WEEK_S), [])
        block.append(sealed(struct.pack("<4sIQI", b"KDMH", 1, start, len(rows))))
        block += [sealed(struct.pack("<Q7f", key, *values, *[math.nan] * (7 - len(values)))) for key, values in rows]
    directory.mkdir(exist_ok=True)
    for name, blocks in files.items():
        (directory / name).write_bytes(b"".join(blocks))
