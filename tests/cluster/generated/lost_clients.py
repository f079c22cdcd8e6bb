# SPDX-License-Identifier: Apache-2.0
"""Finds the commands that can send more than one change, and runs a command until one of its changes is answered."""
import contextlib
import functools
import os
import pathlib
import re
import select
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence

import harness

SOCKET = "ctl.sock"
COMMENT = re.compile(r'("(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])\')|/\*.*?\*/', re.S)
FUNCTION = re.compile(r"^(static )?[a-z][\w \*]*?\b(\w+)\([^;{}]*\)\n\{\n(.*?)^\}", re.M | re.S)
ROW = re.compile(r'^\t\{"([a-z][a-z -]*)",\s*"(.*?)\b(\w+)\},$', re.M | re.S)
CHANGE = re.compile(r"\bASK_CHANGE\b|\bask_change\(|\bARG_NEW_SESSION\b")
# Each of these is one change for its callers. An apply's uploads and their removal affect no object.
ONE_CHANGE = {"ask_change", "apply_text", "send_request", "merge_text"}
NO_CHANGE = {"ask_call", "dry_run_ask", "dry_run_finish"}

Function = tuple[str, str]  # the file of a static one, or ""; its name


def weighted_lines(body: str) -> Iterator[tuple[str, int]]:
    """A line in a loop counts twice."""
    loop = None  # the indentation of the outermost one
    for line in filter(None, body.splitlines()):
        depth = len(line) - len(line.lstrip("\t"))
        if loop is None or depth <= loop:
            loop = depth if re.match(r"\t+(for|while|do)\b", line) else None
        yield line, 1 if loop is None else 2


def commands_with_several_changes() -> set[str]:
    """By the call graph of the sources, in which each mention of a function is a call. It knows no branches."""
    root = pathlib.Path(harness.ROOT)
    texts = {str(path): COMMENT.sub(lambda found: found[1] or "", path.read_text("utf-8"))
             for path in (*root.glob("cli/**/*.c"), *root.glob("features/*/cli/*.c"))}
    bodies = {(path if is_static else "", name): (path, body)
              for path, text in texts.items() for is_static, name, body in FUNCTION.findall(text)}
    active: set[Function] = set()

    def resolve(path: str, name: str) -> Function:
        return (path, name) if (path, name) in bodies else ("", name)

    @functools.cache
    def count(function: Function) -> int:
        if function not in bodies or function in active or function[1] in NO_CHANGE | ONE_CHANGE:
            return int(function[1] in ONE_CHANGE)
        path, body = bodies[function]
        body = re.sub(r'"(?:\\.|[^"\\\n])*"', "", body)
        active.add(function)
        total = 0
        for line, weight in weighted_lines(body):
            calls = re.findall(r"(?<![.>\w])\w+(?=[(,)};])", CHANGE.sub("", line))
            total += weight * (len(CHANGE.findall(line)) + sum(count(resolve(path, name)) for name in calls))
        active.remove(function)
        return total

    return {words for path, text in texts.items() for words, _, name in ROW.findall(text)
            if count(resolve(path, name)) > 1}


def is_change(request: bytes) -> bool:
    """A change has a session. These are strings of MessagePack."""
    return b"\xa7session" in request and b"dry_run." not in request and b"\xa7dry_run\xc3" not in request


class Relay:
    """Passes the connections of one client to a node, and counts the changes that the node has answered."""

    def __init__(self, listener: socket.socket, path: str) -> None:
        self.listener, self.path, self.answered = listener, path, 0
        self.peers: dict[socket.socket, socket.socket] = {}
        self.clients: set[socket.socket] = set()
        self.awaited: set[socket.socket] = set()

    def step(self, limit: int | None) -> None:
        """Withholds the answer to the change number @limit."""
        for end in select.select([self.listener, *self.peers], [], [], 0.05)[0]:
            if end is self.listener:
                client, node = end.accept()[0], socket.socket(socket.AF_UNIX)
                node.connect(self.path)
                self.peers |= {client: node, node: client}
                self.clients.add(client)
            elif end in self.peers:
                self.forward(end, limit)

    def forward(self, end: socket.socket, limit: int | None) -> None:
        with contextlib.suppress(OSError):
            data = end.recv(1 << 20)
            if data and end in self.awaited:
                self.awaited.remove(end)
                self.answered += 1
            elif end in self.clients and is_change(data):
                self.awaited.add(self.peers[end])
            if data:
                self.peers[end].sendall(b"" if self.answered == limit else data)
                return
        for side in (end, self.peers[end]):
            del self.peers[side]
            side.close()


def run_until(node: harness.Node, words: Sequence[str], limit: int | None) -> int:
    """Runs `kedge WORDS`, and kills it when @node answers its change number @limit. Otherwise it must succeed. Returns
    the number of its changes."""
    with (tempfile.TemporaryDirectory(dir=node.dir + "/..") as directory, socket.socket(socket.AF_UNIX) as listener,
          tempfile.TemporaryFile(dir=directory) as errors):
        os.mkdir(directory + "/run")
        for name in set(os.listdir(node.dir)) - {"run"}:
            os.symlink(f"{node.dir}/{name}", f"{directory}/{name}")
        listener.bind(f"{directory}/run/{SOCKET}")
        listener.listen()
        relay = Relay(listener, f"{node.dir}/run/{SOCKET}")
        with subprocess.Popen([harness.BUILD + "/kedge", *words], env={**os.environ, "KEDGE_DIR": directory},
                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=errors) as client:
            while client.poll() is None and relay.answered != limit:
                relay.step(limit)
            client.kill()
        for end in relay.peers:
            end.close()
        errors.seek(0)
        assert relay.answered == limit or client.returncode == 0, (words, errors.read())
    return relay.answered
