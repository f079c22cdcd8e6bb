# SPDX-License-Identifier: Apache-2.0
"""Clients in another network namespace: HTTP load, and a witness of which hosts answer for an address."""
import contextlib
import ctypes
import itertools
import re
import socket
import struct
import threading
import time

ALL, IP, ARP = 3, b"\x08\x00", b"\x08\x06"


@contextlib.contextmanager
def inside(namespace):
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net", "rb") as own, open("/run/netns/" + namespace, "rb") as other:
        assert setns(other.fileno(), 0) == 0
        try:
            yield
        finally:
            setns(own.fileno(), 0)


def open_socket(namespace, *args):
    with inside(namespace):
        return socket.socket(*args)


def get(namespace, address, port=80, pause=0.0, timeout=30.0):
    """The boot ID of the guest that responds. The connection is idle for @pause seconds first."""
    with open_socket(namespace) as s:
        s.settimeout(timeout)
        s.connect((address, port))
        s.settimeout(30)
        time.sleep(pause)
        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
        found = re.search(rb"boot=(\w+)", b"".join(iter(lambda: s.recv(4096), b"")))
    if not found:
        raise ConnectionError("incomplete response")
    return found[1].decode()


def attempt(*args, **kwargs):
    with contextlib.suppress(OSError):
        return get(*args, **{"timeout": 1, **kwargs})
    return None


@contextlib.contextmanager
def repeating(*functions):
    done = threading.Event()

    def repeat(function):
        while not done.is_set():
            function()

    threads = [threading.Thread(target=repeat, args=(f,)) for f in functions]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


@contextlib.contextmanager
def load(namespace, address):
    """Yields the responses and the errors. Nothing is retried, and the slow requests fail without draining."""
    responses, errors = [], []

    def request(pause):
        try:
            responses.append(get(namespace, address, pause=pause))
        except OSError as error:
            errors.append(error)
            time.sleep(pause)

    with repeating(*(lambda p=pause: request(p) for pause in (0.05, 2.0, 2.2, 2.4, 2.6, 2.8, 3.0))):
        yield responses, errors


def echo_request(source, address, number):
    def checksum(data):
        return struct.pack("!H", -sum(struct.unpack("!%dH" % (len(data) // 2), data)) % 0xffff)

    head, body = bytes.fromhex("4500001c000000004001"), struct.pack("!HH", number, 0)
    return head + checksum(head + source + address) + source + address + b"\x08\0" + checksum(b"\x08\0" + body) + body


@contextlib.contextmanager
def witness(namespace, source, address, hosts):
    """Sends ARP and ping for @address to each MAC address in @hosts, whatever the ARP cache says. Yields a function
    that returns the hosts that have sent anything from @address, in order and without immediate repetitions."""
    source, address, senders = socket.inet_aton(source), socket.inet_aton(address), []
    with open_socket(namespace, socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL)) as s:
        s.bind(("eth0", ALL))
        s.settimeout(0.2)
        own = s.getsockname()[4]

        def ask():
            for mac, number in hosts.items():
                s.send(mac + own + ARP + bytes.fromhex("0001080006040001") + own + source + bytes(6) + address)
                s.send(mac + own + IP + echo_request(source, address, number))
            time.sleep(0.02)

        def listen():
            with contextlib.suppress(TimeoutError):
                frame = s.recv(100)
                if {IP: frame[26:30], ARP: frame[28:32]}.get(frame[12:14]) == address:
                    senders.append(hosts.get(frame[6:12]))

        with repeating(ask, listen):
            yield lambda: [host for host, _ in itertools.groupby(senders)]


def isolate(cluster, i):
    """Node @i loses the other nodes, but stays on the LAN. cluster.heal() undoes it."""
    nodes = ", ".join(n.host for n in cluster.nodes if n.number != i)
    cluster._nft(i, "table inet kedge_test {\nchain in { type filter hook input priority 0; ip saddr { %s } drop; }\n"
                    "chain out { type filter hook output priority 0; ip daddr { %s } drop; }\n}\n" % (nodes, nodes))
