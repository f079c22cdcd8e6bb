#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Ansible's role on three machines with systemd: a real ansible-playbook makes them a cluster, and then changes
nothing. One machine then becomes the witness, and all are upgraded.

usage: tests/playbook.py      the machines are those of tests/machines.py; ends with `N passed, N failed`
"""
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time

from machines import ROOT, Lab, find_tree, is_well, newest_package, own_release, run, wait_for

SERVER = "10.77.0.254"
TOKEN = "kedge-join:"
ANY_TOKEN = "kedge-(join|witness):"
# Instead of ssh: the host is the number of the machine's first process, the command is the last word.
SHELL = """#!/bin/bash
printf '%s\\n' "$*" >>"${0%/*}/commands"
args=("$@")
exec nsenter -t "${args[-2]}" --mount --uts --ipc --net --pid --cgroup --root /usr/bin/env --chdir=/root -i \\
	PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 sh -c "${args[-1]}"
"""
PLAYBOOK = """
- hosts: shop_12
  roles:
    - role: kedge.kedge.node
      kedge_nodes: "{{ groups.shop_12 }}"
      kedge_backports: ""  # the machines have them
- hosts: shop_12[0]
  gather_facts: false
  tasks:
    - kedge.kedge.resource:
        definition: {kind: volume, name: data, size: 8MiB}
      when: with_volume | default(ansible_check_mode) | bool
"""


class Watcher(threading.Thread):
    """Remembers the arguments of every `kedge join` in the machines, by looking all the time. Other processes of this
    computer are nobody's business."""

    def __init__(self, lab):
        super().__init__(daemon=True)
        self.namespaces = {os.stat("/proc/%s/ns/pid" % m.leader).st_ino for m in lab.machines.values()}
        self.joins, self.ends = set(), False

    def run(self):
        while not self.ends:
            for path in glob.glob("/proc/[0-9]*"):
                try:
                    if os.stat(path + "/ns/pid").st_ino not in self.namespaces:
                        continue
                    with open(path + "/cmdline", "rb") as f:
                        words = f.read().decode("latin1").split("\0")
                except OSError:
                    continue
                if words[0].endswith("kedge") and "join" in words:
                    self.joins.add(" ".join(words[1:-1]))
            time.sleep(0.02)


class Controller:
    """Where ansible-playbook runs: the folder has the collection, an inventory and a playbook."""

    def __init__(self, lab, package):
        self.lab, self.dir, self.server = lab, lab.dir + "/controller", None
        self.log, self.said = self.dir + "/log", ""
        self.package, self.keys = package, {**os.environ, "GNUPGHOME": self.dir + "/keys"}
        archive = run(ROOT + "/deploy/ansible/build.sh", "--release", self.dir).strip()
        self.run("ansible-galaxy", "collection", "install", "-p", self.dir, archive)
        self.write("shell", SHELL)
        os.chmod(self.dir + "/shell", 0o755)
        self.write("play.yml", PLAYBOOK)
        ways = {m.name: {"ansible_host": str(m.leader), "kedge_repository": "http://%s:8000" % SERVER}
                for m in lab.machines.values()}
        ways["n1"] = {"ansible_host": str(lab.machines[1].leader), "kedge_deb": package}
        self.write("hosts.json", json.dumps({"shop_12": {
            "hosts": ways, "vars": {"ansible_ssh_executable": self.dir + "/shell", "ansible_ssh_transfer_method": "piped"}}}))
        self.serve(package)

    def write(self, name, text):
        with open(self.dir + "/" + name, "w", encoding="utf-8") as f:
            f.write(text)

    def publish(self, *packages):
        for package in packages:
            shutil.copy(package, self.dir + "/repository")
        run(ROOT + "/deploy/repository.sh", self.dir + "/repository", env=self.keys)
        run("gpgconf", "--kill", "all", env=self.keys)

    def next_build(self, name):
        """The same files, with the version that a later build of the same release has."""
        files, result = self.dir + "/" + name, "%s/%s_next.deb" % (self.dir, name)
        run("dpkg-deb", "-R", self.package.replace("/kedge_", "/%s_" % name), files)
        run("sed", "-i", "-E", "s/^(Version: [^-]*).*/\\1-29990101000000.g1a2b3c4+deb13/",
            files + "/DEBIAN/control")
        run("dpkg-deb", "-Znone", "-b", files, result)
        return result

    def serve(self, package):
        """A repository, in the machines' network."""
        os.mkdir(self.dir + "/keys", 0o700)
        os.mkdir(self.dir + "/repository")
        run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "A shop", "default", "sign", "never",
            env=self.keys)
        self.publish(package, package.replace("/kedge_", "/kedge-witness_"))
        run("ip", "-n", self.lab.netns, "addr", "add", SERVER + "/24", "dev", "br0")
        with open(self.dir + "/server", "wb") as log:
            self.server = subprocess.Popen(
                ["nsenter", "--net=/run/netns/" + self.lab.netns, sys.executable, "-m", "http.server", "8000", "--bind",
                 SERVER, "--directory", self.dir + "/repository"], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def run(self, *argv, cwd="", check=True, **env):
        env = {**os.environ, "HOME": self.dir, "ANSIBLE_COLLECTIONS_PATH": self.dir, "ANSIBLE_NOCOLOR": "1",
               "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", **env}
        return run(*argv, env=env, cwd=self.dir + cwd, check=check, timeout=900, stdin=subprocess.DEVNULL)

    def play(self, *options, check=True, **variables):
        """Returns how many things were changed on each machine."""
        said = self.said = self.run("ansible-playbook", "-vvv", "-i", "hosts.json", "play.yml", *options,
                                    "-e", json.dumps(variables), check=check, ANSIBLE_LOG_PATH=self.log)
        return {m[1]: int(m[2]) for m in re.finditer(r"^(n\d) +: ok=\d+ +changed=(\d+) ", said, re.MULTILINE)}

    def remove(self):
        if self.server:
            self.server.kill()
            self.server.wait()


# ---- what is tried, in this order ----


def check_mode(lab, controller):
    for m in lab.machines.values():  # nothing beyond their own network can be reached
        m.sh("rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/*")
    assert all(controller.play("--check").values())
    for m in lab.machines.values():
        m.sh("! test -e /usr/bin/kedge && ! test -e /var/lib/kedge")


def first_run(lab, controller):
    watcher = Watcher(lab)
    watcher.start()
    changed = controller.play()
    watcher.ends = True
    watcher.join()
    assert sorted(changed) == ["n1", "n2", "n3"] and all(changed.values()), changed
    wait_for(lambda: is_well(lab.machines[1]), 60, "all is well")
    assert watcher.joins == {"join -"}, watcher.joins


def nobody_saw_the_token(lab, controller):
    assert TOKEN in lab.machines[1].sh("kedge token"), "this is how a token begins"
    for name, control in (("log", "Join the cluster"), ("commands", "AnsiballZ_command")):
        with open(controller.dir + "/" + name, encoding="utf-8") as f:
            text = f.read()
        assert control in text, "%s lacks %s" % (name, control)
        assert not re.search(ANY_TOKEN, text), "the token is in: " + name
    for m in lab.machines.values():
        assert "ansible" in m.sh("journalctl --no-pager | grep -i ansible | head -n 1"), "modules write to the journal"
        m.sh("! journalctl --no-pager | grep -E '%s'" % ANY_TOKEN)


def second_run(_, controller):
    assert controller.play() == {"n1": 0, "n2": 0, "n3": 0}


def wipe(machine, other):
    machine.sh("systemctl stop kedged.path kedged kedge-vol kedge-guard && rm -r /var/lib/kedge && mkdir /var/lib/kedge")
    wait_for(lambda: "down" in other.sh("kedge node ls | grep " + machine.name), 30, machine.name + " is down")
    other.sh("kedge node remove %s --yes" % machine.name)


def a_new_first_machine(lab, controller):
    """It joins those that are there, and makes no second cluster."""
    n1, n2 = lab.machines[1], lab.machines[2]
    wipe(n1, n2)
    n1.sh("systemctl start kedged.path")
    controller.play("--check", "--limit", "n1")
    assert "this machine is not a node yet" in " ".join(controller.said.split())
    assert controller.play("--limit", "n1")["n1"] > 0
    wait_for(lambda: is_well(n2), 60, "all is well again")
    assert len(json.loads(n1.sh("kedge node ls --json"))["nodes"]) == 3


def roles(lab):
    return {n["name"]: n["role"] for n in json.loads(lab.machines[1].sh("kedge node ls --json"))["nodes"]}


def a_witness(lab, controller):
    """It joins by connecting to a node, and then as one that only the nodes can connect to."""
    n1, n3 = lab.machines[1], lab.machines[3]
    wipe(n3, n1)
    n3.sh("apt-get purge -y kedge")
    controller.play("--limit", "n3", kedge_witness="n3")
    assert roles(lab)["n3"] == "witness", roles(lab)
    n3.sh("systemctl stop kedged.path kedged && rm -r /var/lib/kedge/* && systemctl start kedged.path")
    wait_for(lambda: "down" in n1.sh("kedge node ls | grep n3"), 30, "n3 is down")
    n1.sh("kedge node remove n3 --yes")
    controller.play("--limit", "n3", check=False, kedge_witness="n3", kedge_witness_address="nonsense")
    assert "--address: expected the IP:PORT" in controller.said, controller.said[-3000:]
    controller.play(kedge_witness="n3", kedge_witness_address=n3.address + ":7443", with_volume=True)
    assert roles(lab)["n3"] == "witness", roles(lab)
    n1.sh("! ls -d /run/kedge-token.*")


def upgraded(lab):
    return [m.name for m in lab.machines.values() if "2999" in m.sh("dpkg-query -W 'kedge*'")]


def an_upgrade(lab, controller):
    """n1 gets a file, and the others use the repository."""
    package = controller.next_build("kedge")
    controller.publish(package, controller.next_build("kedge-witness"))
    for m in lab.machines.values():
        m.sh("apt-get update")
    assert controller.play(kedge_witness="n3") == {"n1": 0, "n2": 0, "n3": 0}, "a repository upgrades only on request"
    with open(controller.dir + "/hosts.json", encoding="utf-8") as f:
        controller.write("hosts.json", f.read().replace(controller.package, package))
    lab.machines[3].sh("systemctl stop kedged.path kedged")
    controller.play(check=False, kedge_witness="n3", kedge_upgrade=True, kedge_upgrade_timeout=5)
    for text in ("the cluster is not ready: node n3 is down", "n2 was not upgraded, because n1 failed"):
        assert text in controller.said, controller.said[-3000:]
    assert upgraded(lab) == []
    lab.machines[3].sh("systemctl start kedged.path kedged")
    controller.play(kedge_witness="n3", kedge_upgrade=True)
    assert upgraded(lab) == ["n1", "n2", "n3"]
    steps = [(task.split("]")[0], host) for task in controller.said.split("TASK [kedge.kedge.node : ")
             for host in re.findall(r"^(?:ok|changed): \[(n\d)", task, re.MULTILINE)
             if task.startswith(("Wait until", "Upgrade the package"))]
    assert steps == [(task, host) for host in ("n1", "n2", "n3") for task in (
        "Wait until the cluster can spare this machine", "Upgrade the package",
        "Wait until the cluster has recovered")], steps


def main():
    package = newest_package()
    lab = Lab(find_tree(own_release(), package))
    controller = None
    passed = failed = 0
    try:
        lab.begin()
        controller = Controller(lab, package)
        for step in (check_mode, first_run, second_run, a_new_first_machine, a_witness, nobody_saw_the_token,
                     an_upgrade):
            step(lab, controller)
            print("ok     " + step.__name__, flush=True)
            passed += 1
    except AssertionError as e:  # the next steps build on this one
        print("FAILED after %d steps: %s" % (passed, e))
        failed = 1
    finally:
        if controller:
            controller.remove()
        lab.remove()
    print("%d passed, %d failed" % (passed, failed))
    return failed


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by way of `finally`
    sys.exit(main())
