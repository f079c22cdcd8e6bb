# SPDX-License-Identifier: Apache-2.0
"""Orders for shadows at a real engine, as kedged gives them."""
import socket

DEADLINE_S = 600


def order(directory: str, line: str) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX)
    sock.connect(directory + "/run/volctl.sock")
    sock.sendall(line.encode() + b"\n")
    return sock


def outcome(sock: socket.socket) -> str:
    with sock:
        sock.settimeout(DEADLINE_S)
        return sock.recv(512).decode().strip()
