# SPDX-License-Identifier: Apache-2.0
"""Object stores on the loopback interface: MinIO, Azurite, and a small S3 server whose requests a test controls."""
import base64
import dataclasses
import datetime
import email.utils
import hashlib
import hmac
import http.client
import http.server
import os
import re
import socket
import ssl
import subprocess
import tempfile
import threading
import urllib.parse
import xml.etree.ElementTree

import supervisor
from supervisor import harness

SERVERS = os.path.join(harness.ROOT, "build", "servers")


def is_installed(name):
    return os.path.exists(os.path.join(SERVERS, name, "installed"))


class Server:
    """`location` is for supervisor.Repository."""

    def __init__(self):
        self.path = tempfile.mkdtemp(prefix="%s%s-store-" % (harness.PREFIX, harness.RUN), dir="/tmp")
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        self.process = None

    def spawn(self, argv, is_ready, **environment):
        with open(self.path + "/log", "ab") as log:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.path,
                                            env={"PATH": os.environ["PATH"], "HOME": self.path, **environment})

        def responds():
            assert self.process.poll() is None, harness.tail(self.path + "/log", 20)
            try:
                return is_ready()
            except (OSError, http.client.HTTPException):
                return False
        supervisor.wait_for(responds, "%s starts" % argv[0])

    def request(self, method, path, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=supervisor.DEADLINE_S)
        try:
            connection.request(method, path, headers=headers or {})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.kill()
        subprocess.run(["rm", "-rf", self.path], check=False)


class Minio(Server):
    ACCOUNT, SECRET = "kedge", "a/test+secret=key"

    def __init__(self):
        super().__init__()
        self.url = "http://127.0.0.1:%d/backups" % self.port
        self.location = dict(target=supervisor.S3, url=self.url, account=self.ACCOUNT, secret=self.SECRET)
        self.start()
        self.curl("PUT", "")

    def start(self):
        self.spawn([SERVERS + "/minio/bin/minio", "server", "--quiet", "--address", "127.0.0.1:%d" % self.port,
                    "--certs-dir", self.path + "/certs", self.path + "/data"],
                   lambda: self.request("GET", "/minio/health/cluster")[0] == 200,
                   MINIO_ROOT_USER=self.ACCOUNT, MINIO_ROOT_PASSWORD=self.SECRET, MINIO_UPDATE="off",
                   MINIO_CALLHOME_ENABLE="off", MINIO_BROWSER="off")

    def curl(self, method, path, *args, body=""):
        """@path may have one of curl's ranges, such as [1-10]."""
        argv = ["curl", "--silent", "--show-error", "--fail", "--retry", "20", "--noproxy", "*", "--aws-sigv4",
                "aws:amz:us-east-1:s3", "--user", self.ACCOUNT + ":" + self.SECRET, "--request", method,
                "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--data-binary", body, *args, self.url + path]
        return subprocess.check_output(argv, text=True)

    def set_lifecycle(self, path, *rules):
        body = "<LifecycleConfiguration>%s</LifecycleConfiguration>" % "".join(f"<Rule>{r}</Rule>" for r in rules)
        md5 = base64.b64encode(hashlib.md5(body.encode()).digest()).decode()
        self.curl("PUT", path + "?lifecycle=", "--header", "Content-MD5: " + md5, body=body)

    def restic_argv(self, path, password, *args):
        return ["env", "AWS_ACCESS_KEY_ID=" + self.ACCOUNT, "AWS_SECRET_ACCESS_KEY=" + self.SECRET,
                "RESTIC_PASSWORD=" + password, "restic", "--no-cache", "--repo", "s3:%s/%s" % (self.url, path), *args]


class Azurite(Server):
    ACCOUNT, KEY, VERSION = "kedge", base64.b64encode(bytes(range(64))).decode(), "2021-08-06"

    def __init__(self):
        super().__init__()
        self.container = "/%s/backups" % self.ACCOUNT
        self.location = dict(target=supervisor.AZURE, url="http://127.0.0.1:%d%s" % (self.port, self.container),
                             account=self.ACCOUNT, secret=self.KEY)
        self.spawn([SERVERS + "/azurite/node_modules/.bin/azurite-blob", "--blobHost", "127.0.0.1", "--blobPort",
                    str(self.port), "--location", self.path, "--disableTelemetry", "--silent"],
                   lambda: self.request("GET", "/"), AZURITE_ACCOUNTS="%s:%s" % (self.ACCOUNT, self.KEY))
        self.signed("PUT", "?restype=container&", 201)

    def sas(self, permissions="rwdlc", expiry="2100-01-01T00:00:00Z"):
        """An account SAS for the blob service."""
        text = "\n".join([self.ACCOUNT, permissions, "b", "sco", "", expiry, "", "", self.VERSION, "", ""])
        signature = base64.b64encode(hmac.digest(base64.b64decode(self.KEY), text.encode(), "sha256"))
        return urllib.parse.urlencode(dict(sv=self.VERSION, ss="b", srt="sco", sp=permissions, se=expiry,
                                           sig=signature))

    def signed(self, method, path, expected=200):
        status, body = self.request(method, self.container + path + self.sas(),
                                    {"x-ms-version": self.VERSION, "x-ms-date": email.utils.formatdate(usegmt=True)})
        assert status == expected, (status, body)
        return body

    def download(self, path, directory):
        """restic cannot address an emulator, so it checks a copy."""
        listing = self.signed("GET", "?restype=container&comp=list&prefix=%s/&" % path)
        for name in (node.text for node in xml.etree.ElementTree.fromstring(listing).iter("Name")):
            local = directory + name.removeprefix(path)
            os.makedirs(os.path.dirname(local), exist_ok=True)
            with open(local, "wb") as f:
                f.write(self.signed("GET", "/%s?" % name))


class Response(Exception):
    """Raised by a hook of Scripted, to replace the response. A status of 0 closes the connection."""

    def __init__(self, status, body=b"", code="", headers=()):
        super().__init__(status)
        self.status, self.headers = status, dict(headers)
        self.body = b"<Error><Code>%s</Code></Error>" % code.encode() if code else body


EMPTY_LISTING = b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    PAGE = 3

    def log_message(self, *_):
        pass

    def is_signed(self, path, query, body):
        fields = dict(re.findall(r"(\w+)=([^, ]+)", self.headers["Authorization"]))
        scope, names = fields["Credential"].removeprefix("account/"), fields["SignedHeaders"].split(";")
        request = [self.command, path, urllib.parse.urlencode(sorted(query.items()), quote_via=urllib.parse.quote),
                   *("%s:%s" % (name, self.headers[name]) for name in sorted(names)), "", ";".join(sorted(names)),
                   hashlib.sha256(body).hexdigest()]
        text = ["AWS4-HMAC-SHA256", self.headers["x-amz-date"], scope,
                hashlib.sha256("\n".join(request).encode()).hexdigest()]
        key = b"AWS4secret"
        for part in (*scope.split("/"), "\n".join(text)):
            key = hmac.digest(key, part.encode(), "sha256")
        return "host" in names and key.hex() == fields["Signature"]

    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        name = url.path.removeprefix("/bucket").lstrip("/")
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        try:
            if len(body) < length:
                raise Response(0)
            if not self.is_signed(url.path, query, body):
                raise Response(403, code="SignatureDoesNotMatch")
            self.server.hook(self.command if name else "LIST", name or query.get("prefix", ""))
            response = getattr(self, self.command.lower())(name, body) if name else self.list(query)
        except Response as replaced:
            response = replaced
        except FileNotFoundError:
            response = Response(404, code="NoSuchKey")
        if response.status == 0:
            self.close_connection = True
            return
        self.send_response(response.status)
        for header in {"Content-Length": len(response.body), **response.headers}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_PUT = do_DELETE = serve

    def put(self, name, body):
        if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            return Response(400, code="InvalidRequest")  # as S3 does in a bucket with a default retention
        path = os.path.join(self.server.root, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        fd, temporary = tempfile.mkstemp(dir=os.path.dirname(self.server.root))
        with open(fd, "wb") as f:
            f.write(body)
        os.rename(temporary, path)
        self.server.after_put(name)
        return Response(200)

    def get(self, name, _body):
        with open(os.path.join(self.server.root, name), "rb") as f:
            content = f.read()
        if "Range" not in self.headers:
            return Response(200, content)
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        return Response(206, content[first:last + 1])

    def delete(self, name, _body):
        os.unlink(os.path.join(self.server.root, name))
        return Response(204)

    def list(self, query):
        root, marker = self.server.root, query.get("continuation-token", "").removeprefix("after= +")
        prefix, page = query.get("prefix", ""), int(query.get("max-keys", self.PAGE))
        if "list-type" not in query:
            return Response(501, code="NotImplemented")
        if "delimiter" in query:  # with the empty directories, as in a bucket with versions
            found = next(os.walk(root + "/" + prefix), ("", []))[1]
            body = "".join("<CommonPrefixes><Prefix>%s%s/</Prefix></CommonPrefixes>" % (prefix, name) for name in found)
            return Response(200, EMPTY_LISTING.replace(b"<IsT", body.encode() + b"<IsT"))
        names = [os.path.relpath(path, root) for path in supervisor.files_below(root + "/" + prefix)]
        names = [name for name in names if name > marker]
        body = "".join("<Contents><Key>%s</Key><Size>%d</Size></Contents>" % (name, os.path.getsize(root + "/" + name))
                       for name in names[:page])
        if len(names) > page:
            body += "<NextContinuationToken>after= +%s</NextContinuationToken>" % names[page - 1]
        body += "<IsTruncated>%s</IsTruncated>" % str(len(names) > page).lower()
        return Response(200, b"<ListBucketResult>%s</ListBucketResult>" % body.encode())


class Scripted(http.server.ThreadingHTTPServer):
    """Keeps a bucket in @root, lists it in pages of three, and checks signatures. `hook(method, name)` runs before
    each request, and may block or raise a Response."""
    request_queue_size = 64

    def __init__(self, root, certificate=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.root = root
        self.reset()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        url = "%s://127.0.0.1:%d/bucket" % ("https" if certificate else "http", self.server_port)
        self.location = dict(target=supervisor.S3, url=url, account="account", secret="secret")
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def reset(self):
        self.hook = lambda method, name: None
        self.after_put = lambda name: None

    def handle_error(self, request, client_address):
        """Tests kill clients."""

    def close(self):
        self.shutdown()
        self.server_close()


@dataclasses.dataclass
class BlobVersion:
    name: str
    id: str
    content: bytes
    is_deleted: bool = False


class BlobHandler(Handler):
    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        query, name = dict(urllib.parse.parse_qsl(url.query)), url.path.removeprefix("/container").lstrip("/")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            response = self.blob(name, query, body) if name else self.list(query)
        self.send_response(response.status)
        for header in {"Content-Length": len(response.body), **response.headers}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_PUT = do_DELETE = serve

    def blob(self, name, query, body):
        versions = [v for v in self.server.versions if v.name == name]
        if self.command == "PUT":
            if query.get("comp") != "undelete":
                self.server.write(name, body)
            for version in versions if "comp" in query else ():
                version.is_deleted = False
            return Response(201)
        wanted = query.get("versionid", self.server.current.get(name))
        version = next((v for v in versions if v.id == wanted and not v.is_deleted), None)
        if self.command == "DELETE" and "versionid" in query and "x" not in query["sp"]:
            return Response(403, code="AuthorizationPermissionMismatch")
        if not version:
            return Response(404, code="BlobNotFound")
        if self.command == "DELETE":
            version.is_deleted = "versionid" in query
            self.server.current.pop(name, None)
            return Response(202)
        if "x-ms-range" not in self.headers:
            return Response(200, version.content, headers={"x-ms-version-id": version.id})
        first, last = map(int, self.headers["x-ms-range"].removeprefix("bytes=").split("-"))
        return Response(206, version.content[first:last + 1])

    def list(self, query):
        prefix, include = query.get("prefix", ""), query.get("include", "")
        found = [v for v in sorted(self.server.versions, key=lambda v: (v.name, v.id)) if v.name.startswith(prefix)
                 and ("versions" in include or self.server.current.get(v.name) == v.id)
                 and ("deleted" in include or not v.is_deleted)]
        if "delimiter" in query:
            items = sorted({"<BlobPrefix><Name>%s%s/</Name></BlobPrefix>" % (prefix, v.name[len(prefix):].split("/")[0])
                            for v in found})
        else:
            items = ["<Blob><Name>%s</Name><VersionId>%s</VersionId><Properties><Content-Length>%d</Content-Length>"
                     "</Properties></Blob>" % (v.name, v.id, len(v.content)) for v in found]
        first = int(query.get("marker", 0))
        end = first + int(query.get("maxresults", self.PAGE))
        page = "<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>"
        return Response(200, (page % ("".join(items[first:end]), end if end < len(items) else "")).encode())


class VersionedContainer(http.server.ThreadingHTTPServer):
    """An Azure container with blob versioning and soft delete. It checks only the SAS permission to delete versions."""
    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), BlobHandler)
        self.versions, self.current, self.lock = [], {}, threading.Lock()
        self.location = dict(target=supervisor.AZURE, url="http://127.0.0.1:%d/container" % self.server_port,
                             secret="sp=rcwdl&sig=s")
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def write(self, name, content):
        self.current[name] = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%f0Z")
        self.versions.append(BlobVersion(name, self.current[name], content))

    def expire_versions(self, is_soft):
        """As a lifecycle rule does, or the end of the retention of soft delete."""
        for version in self.versions:
            version.is_deleted = self.current.get(version.name) != version.id
        self.versions = [v for v in self.versions if is_soft or not v.is_deleted]

    def close(self):
        self.shutdown()
        self.server_close()
