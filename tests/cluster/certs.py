# SPDX-License-Identifier: Apache-2.0
"""Certificates made without Kedge, and what a cluster does with them."""
import base64
import datetime
import os
import pathlib
import socket
import ssl
import subprocess
from unittest import mock

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

import harness

DAY = 86400
YEAR = 365 * DAY
# mbedTLS 2 gives ECDSA a NULL parameter, which cryptography refuses. An unknown algorithm of equal length replaces it.
WITH_NULL, STAND_IN = bytes.fromhex("300c06082a8648ce3d0403020500"), bytes.fromhex("300c060a2a8648ce3d0403020000")
# Preloaded, it shifts a process's wall clock by the number of seconds in SHIFT_S.
SHIFT = """#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *ret)
{
    long rc = syscall(SYS_clock_gettime, clock, ret);
    if (clock == CLOCK_REALTIME && getenv("SHIFT_S"))
        ret->tv_sec += atoll(getenv("SHIFT_S"));
    return (int)rc;
}
time_t time(time_t *ret)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return ret ? *ret = now.tv_sec : now.tv_sec;
}
"""


def shifted(c, seconds):
    """Processes that start in this context have a wrong clock."""
    library = c.root + "/shift.so"
    if not os.path.exists(library):
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=SHIFT, text=True, check=True)
    return mock.patch.dict(os.environ, LD_PRELOAD=library, SHIFT_S=str(seconds))


def path(c, i, name):
    return pathlib.Path(c.node(i).dir, "pki", name)


def load(file):
    pem = pathlib.Path(file).read_text("ascii").split(ssl.PEM_HEADER)[1].split(ssl.PEM_FOOTER)[0]
    return x509.load_der_x509_certificate(base64.b64decode(pem).replace(WITH_NULL, STAND_IN))


def has_signed(ca, cert):
    try:
        signed = cert.tbs_certificate_bytes.replace(STAND_IN, WITH_NULL)
        ca.public_key().verify(cert.signature, signed, ec.ECDSA(hashes.SHA256()))
    except Exception:  # pylint: disable=broad-except
        return False
    return True


class Authority:
    """A copy of the CA of node @i, as a thief or an earlier release would use it. A foreign one has another key."""

    def __init__(self, c, i, is_foreign=False):
        self.c, self.cert = c, load(path(c, i, "ca.crt"))
        self.key = (ec.generate_private_key(ec.SECP256R1()) if is_foreign
                    else serialization.load_pem_private_key(path(c, i, "ca.key").read_bytes(), None))

    def sign(self, subject, key, until, is_ca=False):
        builder = x509.CertificateBuilder(self.cert.subject, subject, key.public_key(), x509.random_serial_number(),
                                          datetime.datetime(2020, 1, 1), until)
        builder = builder.add_extension(x509.BasicConstraints(is_ca, None), True)
        return builder.sign(self.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def issue(self, common_name, key_file=None):
        """Returns a file with the certificate and its key."""
        key = (serialization.load_pem_private_key(key_file.read_bytes(), None) if key_file
               else ec.generate_private_key(ec.SECP256R1()))
        cluster = self.cert.subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)[0]
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, common_name), cluster])
        file = pathlib.Path(self.c.root, "%x.pem" % x509.random_serial_number())
        file.write_bytes(self.sign(subject, key, datetime.datetime.now() + datetime.timedelta(days=30)) +
                         key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
                                           serialization.NoEncryption()))
        return str(file)

    def as_of_release_02(self):
        """The CA's certificate with the end date that earlier releases gave it."""
        return self.sign(self.cert.subject, self.key, datetime.datetime(2040, 1, 1), is_ca=True)


def connect(node, protocol, file):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # with 1.3, a refusal follows the handshake
    context.set_alpn_protocols([protocol])
    context.load_cert_chain(file)
    return context.wrap_socket(socket.create_connection((node.host, node.port), harness.COMMAND_S))


def accepts(node, protocol, file):
    """Does the handshake complete? A node that is down or silent is an error."""
    try:
        connect(node, protocol, file).close()
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return False
    return True


def listing(c, i=1):
    return c.wait_for(lambda: c.kedge(i, "cert", "ls"), 60, "n%s lists the certificates" % i)


def states(c, i=1):
    """Of the members, by name."""
    return {row["name"]: row["state"] for row in listing(c, i)["certificates"] if row["kind"] in ("node", "witness")}


def wait_pinned(c, i=1):
    """Also in the files of the running members, which follow the leader's state with a delay."""
    c.wait_for(lambda: set(states(c, i).values()) == {"valid"}, 60, "all members are pinned and renewed")
    keys = {row["name"]: row["id"] for row in listing(c, i)["certificates"] if row["kind"] in ("node", "witness")}
    c.wait_for(lambda: all(key.encode() in path(c, name, "trust").read_bytes() for key in keys.values()
                           for name in keys if c.node(name).is_running), 60, "all members have stored the pins")


def rotate(c, i, *options):
    """Retried after an election, or if the leader refuses because a link is being replaced."""
    def attempt():
        done = c.command(i, "cert", "rotate-ca", "--yes", *options, check=False, timeout=200)
        assert done.returncode in (0, 5, 7, 8, 11), done.stderr
        return done if done.returncode == 0 else None

    return c.wait_for(attempt, 60, "the rotation starts").stdout


def wait_rotated(c, members, i=1):
    """The rotation is complete, and the files of @members agree."""
    def is_done():
        ca = load(path(c, i, "ca.crt"))
        return (listing(c, i)["ca"]["rotation"] == "complete" and
                all(load(path(c, m, "ca.crt")) == ca and has_signed(ca, load(path(c, m, "node.crt"))) for m in members))

    c.wait_for(is_done, 60, "the rotation is complete")


def holders(directory, key_file):
    """The files below @directory that contain the private key, as PEM or as a number."""
    pem = key_file.read_bytes()
    number = serialization.load_pem_private_key(pem, None).private_numbers().private_value.to_bytes(32, "big")
    found = set()
    for file in pathlib.Path(directory).rglob("*"):
        try:
            content = file.read_bytes() if file.is_file() and "volumes" not in file.parts else b""
        except FileNotFoundError:
            continue  # a segment was renamed
        if pem.splitlines()[1] in content or number in content:
            found.add(str(file.relative_to(directory)))
    return found
