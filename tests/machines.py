# SPDX-License-Identifier: Apache-2.0
"""Three machines with systemd, and the packages of this tree for them: what tests/install.py and tests/playbook.py share.

The machines are containers on a bridge in a network namespace of its own. Needs root, systemd-container, mmdebstrap and
overlayfs.
"""
import glob
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import cache

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PREFIX = "kt-%s-" % os.environ.get("KEDGE_TEST_RUN", os.getpid())  # of directories that the runner removes
NODES = (1, 2, 3)
CONTROLLER = "hugetlb"  # any one: libvirt takes a cgroup2 without controllers for none, and makes no scopes then
PINS = "Package: src:libvirt src:qemu src:raft src:ipxe src:seabios\nPin: release n=bookworm-backports\nPin-Priority: 500\n"
# Nodes have no libvirtd, but for the one that is given it last, without a network.
KEEP_LIBVIRTD = """set -e
export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
apt-get clean
apt-get install -y --download-only libvirt-daemon-system
mkdir "$1/srv/libvirtd"
mv "$1"/var/cache/apt/archives/*.deb "$1/srv/libvirtd/"
"""
# A real machine has these calls, but the containers of systemd 252 do not.
LANDLOCK = "--system-call-filter=landlock_create_ruleset landlock_add_rule landlock_restrict_self"


def run(*argv, check=True, **kwargs):
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **kwargs)
    if check and done.returncode != 0:
        raise AssertionError("%s: exit code %d\n%s" % (" ".join(argv), done.returncode, done.stdout[-3000:]))
    return done.stdout


def is_well(machine) -> bool:
    """There is no alert, except that a test machine may lack KVM."""
    report = machine.sh("kedge status --check", check=False)
    problems = re.search(r"(\d+) problems?\b", report)
    expected = report.count("emulates its guests") + report.count("from Debian 12's backports")
    return "All is well" in report or bool(problems and int(problems[1]) == expected)


def wait_for(condition, seconds, what):
    end = time.monotonic() + 3 * seconds  # other steps share the machine
    while not condition():
        if time.monotonic() > end:
            raise AssertionError("not in time: " + what)
        time.sleep(0.1)


def own_release() -> str:
    return run("sh", "-c", ". /etc/os-release && echo $VERSION_CODENAME").strip()


def build(release: str, built: str = "") -> list[str]:
    """The package of this tree, and that of the next release. @built has programs that can be taken for both."""
    if release == own_release():
        out = ["--out", ROOT + "/build/packages/quick", "--built", built] if built else [
            "--out", ROOT + "/build/packages/next", "--werror", "--build-dir", ROOT + "/build/package-next"]
        lock = ROOT + "/build/package-next.lock"  # the steps kvm and os-host-image run together
        os.makedirs(os.path.dirname(lock), exist_ok=True)
        return run("flock", "--close", lock, ROOT + "/deploy/package.sh", "--next", *out).split()
    assert release == "trixie", "packages are built for this machine's own release, or for trixie"
    said = run(ROOT + "/tests/debian13.sh", "--dir", ROOT + "/build/debian13", "--sets", "build package",
               "deploy/package.sh --next")
    return [ROOT + "/build/debian13/tree" + path for path in re.findall(r"^/\S+\.deb$", said, re.MULTILINE)]


def newest_package() -> str:
    found = glob.glob(ROOT + "/build/packages/kedge_*.deb")
    assert found, "there is no package in build/packages: run deploy/package.sh"
    return max(found, key=os.path.getmtime)


def relabel(package: str) -> str:
    """The same files as a package with a higher version."""
    following = os.path.dirname(package) + "/relabelled/kedge_next.deb"
    os.makedirs(os.path.dirname(following), exist_ok=True)
    with tempfile.TemporaryDirectory() as aside:
        run("dpkg-deb", "-R", package, aside + "/files")
        run("sed", "-i", "s/^Version: .*/&+next/", aside + "/files/DEBIAN/control")
        run("dpkg-deb", "-Znone", "-b", aside + "/files", following)
    return following


def find_tree(release: str, package: str, more: bool = True) -> str:
    """Debian and all that the package depends on; with @more also Python for Ansible, and libvirtd to be installed. Made from
    this machine's own mirror if it is not there, and kept while the package depends on the same."""
    tree, depends = cache.DIRECTORY + "/machine-" + release, run("dpkg-deb", "-f", package, "Depends").strip()
    tree += "-more" * more
    try:
        with open(tree + "/srv/depends", encoding="utf-8") as f:
            if f.read() == depends:
                return tree
    except FileNotFoundError:
        pass
    make_tree(release, tree, depends, more)
    return tree


def sources(release: str) -> str:
    """For apt: the mirrors that this machine has."""
    own = own_release()
    suites = [own, own + "-updates", own + "-security"] + [own + "-backports"] * (release == "bookworm")
    targets = run("apt-get", "indextargets", "--format", "$(REPO_URI) $(CODENAME) $(ORIGIN)", "Identifier: Packages")
    return "".join(sorted({"deb %s %s main\n" % (uri, suite.replace(own, release)) for uri, suite, origin in
                           (t.split()[:3] for t in targets.splitlines()) if suite in suites and origin == "Debian"}))


def make_tree(release: str, tree: str, depends: str, more: bool) -> None:
    os.makedirs(os.path.dirname(tree), exist_ok=True)
    shutil.rmtree(tree + ".new", ignore_errors=True)  # of an interrupted run
    with tempfile.TemporaryDirectory() as aside:
        for name, text in (("sources.list", sources(release)), ("pins", PINS if release == "bookworm" else "")):
            with open(aside + "/" + name, "w", encoding="utf-8") as f:
                f.write(text)
        run("unshare", "--mount", "--pid", "--fork", "--kill-child=KILL", "--mount-proc", "mmdebstrap", "--mode=root",
            "--variant=minbase", "--include=systemd-sysv,dbus,udev,iproute2,procps" + ",python3-apt" * more, "--skip=output/dev",
            "--aptopt=Apt::Install-Recommends \"false\"",
            "--essential-hook=cp %s/pins \"$1/etc/apt/preferences.d/kedge\"" % aside,
            "--customize-hook=APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get satisfy -y -o DPkg::Chroot-Directory=\"$1\" '%s'"
            % depends, *["--customize-hook=" + KEEP_LIBVIRTD] * more, release, tree + ".new", aside + "/sources.list")
    with open(tree + ".new/srv/depends", "w", encoding="utf-8") as f:
        f.write(depends)
    shutil.rmtree(tree, ignore_errors=True)
    os.rename(tree + ".new", tree)


class Machine:
    """A container that boots, in a cgroup of its own: else `systemctl stop` in one would hit all."""

    def __init__(self, lab, i):
        self.lab, self.name, self.dir = lab, "n%d" % i, "%s/n%d" % (lab.dir, i)
        self.root, self.address = self.dir + "/root", "10.77.0.%d" % i
        self.cgroup = "%s/kedge-test-%d-n%d" % (lab.cgroup, os.getpid(), i)
        self.nspawn = self.leader = None
        for part in ("up", "work", "root"):
            os.makedirs(self.dir + "/" + part)

    def install(self):
        run("mount", "-t", "overlay", "overlay", "-o", "lowerdir=%s,upperdir=%s/up,workdir=%s/work" %
            (self.lab.tree, self.dir, self.dir), self.root)
        os.makedirs(self.root + "/etc/systemd/network", exist_ok=True)
        with open(self.root + "/etc/systemd/network/10-host0.network", "w", encoding="utf-8") as f:
            f.write("[Match]\nName=host0\n[Network]\nAddress=%s/24\nLinkLocalAddressing=no\n" % self.address)
        wants = self.root + "/etc/systemd/system/multi-user.target.wants"
        os.makedirs(wants, exist_ok=True)
        os.symlink("/lib/systemd/system/systemd-networkd.service", wants + "/systemd-networkd.service")
        with open(self.root + "/etc/hostname", "w", encoding="utf-8") as f:
            f.write(self.name + "\n")

    def boot(self):
        os.makedirs(self.cgroup, exist_ok=True)
        with open(self.dir + "/console", "wb") as console:
            self.nspawn = subprocess.Popen(
                ["sh", "-c", "echo $$ >\"$0/cgroup.procs\" && exec \"$@\"", self.cgroup, "nsenter",
                 "--net=/run/netns/" + self.lab.netns, "systemd-nspawn", LANDLOCK, "-q", "--register=no", "--keep-unit", "--boot",
                 "--link-journal=no", "--resolv-conf=off", "-M", self.lab.netns + self.name, "-D", self.root,
                 "--network-bridge=br0", "--capability=all", "--bind=%s/backups:/var/backups/kedge" % self.lab.dir],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console, start_new_session=True,
                env={**os.environ, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"})
        self.leader = None
        try:
            wait_for(self.find_leader, 20, self.name + " begins")
        except AssertionError as e:
            with open(self.dir + "/console", encoding="latin1") as text:
                raise AssertionError("%s: %s" % (e, text.read()[-500:])) from None
        wait_for(self.delegate, 10, self.name + " has its own cgroups")
        wait_for(lambda: re.match("running|degraded", self.sh("systemctl is-system-running", check=False)), 60,
                 self.name + " is up")

    def find_leader(self):
        """The first process of the container's own namespace. Before it there is another child, which ends."""
        for pid in run("pgrep", "-P", str(self.nspawn.pid), check=False).split():
            if re.search(r"^NSpid:.*\t1$", run("cat", "/proc/%s/status" % pid, check=False), re.MULTILINE):
                self.leader = pid
        return self.leader

    def delegate(self):
        try:
            with open(self.cgroup + "/cgroup.subtree_control", "w", encoding="utf-8") as f:
                f.write("+" + CONTROLLER)
        except OSError:
            return False
        return True

    def sh(self, script, check=True):
        return run("nsenter", "-t", self.leader, "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup", "--root",
                   "/usr/bin/env", "--chdir=/root", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root",
                   "LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive", "sh", "-c", script, check=check, timeout=300)

    def qemu(self) -> str:
        """The guest's process here, frozen or not, or an empty text. One that is only prepared does not count."""
        return self.sh("test -L /var/lib/kedge/run/demo.prepared || pgrep -f 'guest=[d]emo'", check=False).strip()

    def switch(self, how):
        """`systemctl poweroff` or `reboot`; returns when it is off."""
        self.sh("systemctl --no-block " + how)
        self.nspawn.wait(timeout=120)
        self.leader = None
        self.remove_cgroups()

    def pull_plug(self) -> None:
        if self.leader:
            os.kill(int(self.leader), signal.SIGKILL)  # with the first process of a pid namespace all others end
        elif self.nspawn:
            self.nspawn.kill()  # if it ever began
        if self.nspawn:
            self.nspawn.wait()
        self.leader = None
        self.remove_cgroups()

    def remove(self):
        self.pull_plug()
        run("umount", self.root, check=False)

    def remove_cgroups(self):
        for folder in (self.cgroup, "/sys/fs/cgroup/systemd/" + os.path.basename(self.cgroup)):
            run("find", folder, "-depth", "-type", "d", "-exec", "rmdir", "{}", "+", check=False)


class Lab:
    """The machines and their network."""

    def __init__(self, tree):
        self.tree, self.netns = tree, "kt%d" % os.getpid()
        self.dir = tempfile.mkdtemp(prefix=PREFIX + "install-", dir="/var/tmp")
        os.mkdir(self.dir + "/backups", 0o700)
        self.cgroup = run("findmnt", "-nt", "cgroup2", "-o", "TARGET").splitlines()[0]
        with open(self.cgroup + "/cgroup.subtree_control", encoding="utf-8") as f:
            self.lends_controller = CONTROLLER not in f.read().split()
        self.lend("+")
        run("ip", "netns", "add", self.netns)
        run("ip", "-n", self.netns, "link", "add", "br0", "type", "bridge")
        run("ip", "-n", self.netns, "link", "set", "br0", "up")
        self.machines = {i: Machine(self, i) for i in NODES}

    def each(self, do: Callable[[Machine], object]) -> None:
        """On all machines at the same time."""
        with ThreadPoolExecutor(len(self.machines)) as pool:
            list(pool.map(do, self.machines.values()))

    def begin(self) -> None:
        for m in self.machines.values():
            m.install()
        self.each(Machine.boot)

    def lend(self, sign):
        if self.lends_controller:
            with open(self.cgroup + "/cgroup.subtree_control", "w", encoding="utf-8") as f:
                f.write(sign + CONTROLLER)

    def remove(self):
        for machine in self.machines.values():
            machine.remove()
        self.lend("-")
        run("ip", "netns", "del", self.netns, check=False)
        shutil.rmtree(self.dir)

    # ---- the guest, wherever it runs ----

    def guest_at(self, but: Machine | None = None) -> Machine | None:
        """The machine where it runs, or None."""
        return next((m for m in self.machines.values() if m is not but and m.leader and m.qemu()), None)

    def said(self):
        text = ""
        for path in glob.glob(self.dir + "/n?/root/var/lib/kedge/console/demo.log"):
            with open(path, encoding="latin1") as f:
                text += f.read()
        return text

    def boots(self) -> int:
        """How often the guest has begun to count."""
        return len(re.findall(r"boot=\w+ count=1 ", self.said()))

    def goes_on(self, what):
        """It says something after now, and has never booted again."""
        before = len(self.said())
        wait_for(lambda: len(self.said()) > before + 100, 30, "the guest goes on after: " + what)
        boots = set(re.findall(r"boot=(\w+) ", self.said()))  # the last line may be half written
        assert len(boots) == 1, "the guest booted again: %s: %s" % (what, boots)
