# SPDX-License-Identifier: Apache-2.0
"""A client of the control port as a program would write it: msgpack-rpc over TLS, with nothing of Kedge's own code."""
import socket
import ssl
import struct

import long_names


class Bytes(bytes):
    """Sent as text, whatever they are."""


def pack(v):
    """As little of msgpack as requests need."""
    if v is None:
        return b"\xc0"
    if isinstance(v, bool):
        return b"\xc3" if v else b"\xc2"
    if isinstance(v, int):
        return struct.pack(">Bq", 0xd3, v) if v < 0 else struct.pack(">BQ", 0xcf, v)
    if isinstance(v, str):
        return struct.pack(">BI", 0xdb, len(v.encode())) + v.encode()
    if isinstance(v, Bytes):
        return struct.pack(">BI", 0xdb, len(v)) + v
    if isinstance(v, bytes):
        return struct.pack(">BI", 0xc6, len(v)) + v
    if isinstance(v, dict):
        return struct.pack(">BI", 0xdf, len(v)) + b"".join(pack(k) + pack(x) for k, x in v.items())
    return struct.pack(">BI", 0xdd, len(v)) + b"".join(pack(x) for x in v)


NUMBERS = {0xca: ">f", 0xcb: ">d", 0xcc: ">B", 0xcd: ">H", 0xce: ">I", 0xcf: ">Q", 0xd0: ">b", 0xd1: ">h", 0xd2: ">i",
           0xd3: ">q"}
LENGTHS = {0xd9: (">B", str), 0xda: (">H", str), 0xdb: (">I", str), 0xc4: (">B", bytes), 0xc5: (">H", bytes),
           0xc6: (">I", bytes), 0xdc: (">H", list), 0xdd: (">I", list), 0xde: (">H", dict), 0xdf: (">I", dict)}


def unpack(read):
    """The next value; @read(n) gives n bytes."""
    def number(form):
        return struct.unpack(form, read(struct.calcsize(form)))[0]
    first = read(1)[0]
    if first < 0x80:
        return first
    if first >= 0xe0:
        return first - 256
    if first in (0xc0, 0xc2, 0xc3):
        return {0xc0: None, 0xc2: False, 0xc3: True}[first]
    if first in NUMBERS:
        return number(NUMBERS[first])
    if first in LENGTHS:
        form, kind = LENGTHS[first]
        n = number(form)
    else:
        kind, n = (dict, first & 15) if first < 0x90 else (list, first & 15) if first < 0xa0 else (str, first & 31)
    if kind is dict:
        return {unpack(read): unpack(read) for _ in range(n)}
    if kind is list:
        return [unpack(read) for _ in range(n)]
    return read(n).decode() if kind is str else read(n)


class Client:
    """A connection; @cert and @key are files, or None for somebody without a certificate."""

    def __init__(self, address, cert=None, key=None, timeout=10, ciphers=None):
        host, port = address.rsplit(":", 1)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.set_alpn_protocols(["kedge-ctl/1"])
        if ciphers:
            context.set_ciphers(ciphers)
        if cert:
            context.load_cert_chain(cert, key or cert)
        self.socket = context.wrap_socket(socket.create_connection((host, int(port)), timeout=timeout))
        self.file = self.socket.makefile("rb")
        self.requests = 0

    def _read(self, n):
        data = self.file.read(n)
        if len(data) < n:
            raise ConnectionError("the agent closed the connection")
        return data

    def call(self, method, /, **params):
        """[error, result]; the error is a map with symbol and text, or None."""
        self.requests += 1
        self.socket.sendall(pack([0, self.requests, method, [long_names.convert(params, long_names.pad)]]))
        answer = unpack(self._read)
        assert answer[:2] == [1, self.requests], answer
        return long_names.convert(answer[2:], long_names.shorten)

    def close(self):
        self.file.close()
        self.socket.close()
