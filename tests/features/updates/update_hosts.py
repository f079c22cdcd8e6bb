# SPDX-License-Identifier: Apache-2.0
"""Nodes with the real kedge-host, and stand-ins for its socket unit, its back end and the journal."""
import os
import pathlib
import signal
import socketserver
import subprocess
import threading

import hosts

HERE = pathlib.Path(__file__).resolve().parent
HELPER = HERE.parents[2] / "features/updates/kedge-host.sh"
JOURNAL = '#!/bin/sh\nprintf "%s %s \\033[2J\\377 https://u:hunter2@example.test/\\n" "${STATE_DIRECTORY##*/}" "$*"\n'


class Host(socketserver.UnixStreamServer):
    def __init__(self, directory):
        self.dir, self.children, self.variables = pathlib.Path(directory), [], {}
        (self.dir / "run").mkdir(parents=True)
        self.put("journalctl", JOURNAL).chmod(0o755)
        self.put("version", "0.8.0")
        self.put("available", "0.8.0")
        self.put("calls")
        super().__init__(directory + "/run/socket", socketserver.BaseRequestHandler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def process_request(self, request, _):
        environment = {"PATH": "%s:/usr/bin:/bin" % self.dir, "KEDGE_HOST_DIR": str(self.dir / "run"),
                       "STATE_DIRECTORY": str(self.dir), "KEDGE_UPDATE": str(HERE / "back_end.sh"),
                       "KEDGE_RETRY_SEC": "0", "KEDGE_KVM": str(self.dir / "kvm"), **self.variables}
        with request:
            self.children.append(subprocess.Popen([HELPER], stdin=request, stdout=request, stderr=subprocess.DEVNULL,
                                                  env=environment, start_new_session=True))

    def put(self, name, text=""):
        (self.dir / name).write_text(text + "\n")
        return self.dir / name

    def words(self, name):
        return (self.dir / name).read_text().split()

    def remove(self, *patterns):
        for path in [path for pattern in patterns for path in self.dir.glob(pattern)]:
            path.unlink()

    def cut(self):
        while self.children:
            child = self.children.pop()
            if child.poll() is None:
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()
        if (self.dir / "staged").exists() and not (self.dir / "falls-back").exists():
            (self.dir / "staged").replace(self.dir / "version")
        self.remove("run/status", "run/result", "staged")


class Cluster(hosts.HostsWithoutGuests):
    host_class = Host

    def __init__(self, *args, **kwargs):
        self.hosts = {}
        super().__init__(*args, **kwargs)

    def _plug_in(self, node):
        super()._plug_in(node)
        self.hosts[node.number] = self.host_class("%s/host-%d" % (self.root, node.number))

    def variables(self, node):
        return ["KEDGE_HOST_DIR=%s/host-%d/run" % (self.root, node.number)]

    def cut(self, *numbers):
        super().cut(*numbers)
        for i in numbers:
            self.hosts[i].cut()

    def put(self, name, text=""):
        for host in self.hosts.values():
            host.put(name, text)

    def remove_files(self, *patterns):
        for host in self.hosts.values():
            host.remove(*patterns)

    def called(self, verb):
        return [i for i, host in self.hosts.items() if verb in host.words("calls")]

    def versions(self, *args):
        return self.kedge(None, "node", "versions", *args)["nodes"]

    def close(self):
        while self.hosts:
            host = self.hosts.popitem()[1]
            host.shutdown()
            host.server_close()
            host.cut()
        super().close()
