#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The package on three machines with systemd: installed, made a cluster, restarted, upgraded, purged, installed again.

usage: tests/install.py [--release trixie]      this machine's own release of Debian unless said otherwise
       tests/install.py --short                 what every CI run tries: the newest package in build/packages
       tests/install.py --short --features      the same, with the features that depend on the packaged units

--prepare only builds the packages and the machines' files, and --prepared then tests those.
The machines are those of tests/machines.py; the guest is emulated. Ends with `N passed, N failed`.
"""
import argparse
import os
import pathlib
import re
import shutil
import signal
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "installed"))
from install_backup import back_up  # noqa: E402
from install_builds import build_on_a_node, everyday_tasks  # noqa: E402
from install_encryption import encrypt  # noqa: E402
from install_gitops import follow_git  # noqa: E402
from install_jobs import download  # noqa: E402
from install_pools import pools  # noqa: E402
from install_power import reboot_all, shut_down_site, watchdog_unit  # noqa: E402
from install_support import support_bundle  # noqa: E402
from install_web import serve_web  # noqa: E402
from machines import (ROOT, Lab, Machine, build, find_tree, is_well, newest_package, own_release,  # noqa: E402
                      relabel, run, wait_for)

# A command in a message, and what is typed to see such messages.
COMMAND = r"\b(?:kedge|systemctl|journalctl) [a-z](?:[\w./ -]*\w)?"
TYPED = ("kedge image ls", "kedge vm create web", "kedge vm create web --image none", "kedge node drain n9",
         "kedge node drain n3; kedge status", "kedge vm stop demo; kedge vm restart demo", "systemctl stop kedged; kedge status")
PREPARED = pathlib.Path(ROOT, "build", "prepared-packages")
SERVICES = "kedge-guard kedge-vol kedged"
GUEST = """kind: vm
name: demo
memory: 128MiB
run: true
boot: {kernel: ./vmlinuz, initrd: ./initrd.img, cmdline: console=ttyS0 no_timer_check quiet kedge.pause=0.1}
disks: [{name: root, size: 64MiB, replicas: 2}]
cloud-init: {user-data: ./user-data}
"""


# Asks for an export of the node's disks, and prints the type of the answer: 3 is what it is like, 80000006 that there is none.
ASK_FOR_DISK = r"""use IO::Socket::UNIX; my $s = IO::Socket::UNIX->new("/var/lib/kedge/run/nbd.sock") or die "$!";
sub get { my $b = ""; sysread($s, $b, $_[0] - length $b, length $b) or die while length $b < $_[0]; $b }
get(18); syswrite $s, pack("N a8 N N N a* n", 3, "IHAVEOPT", 7, 6 + length $ARGV[0], length $ARGV[0], $ARGV[0], 0);
printf "%x\n", unpack "x12 N", get(20);
"""


# ---- what is tried, in this order ----


def install(m: Machine, package: str) -> str:
    shutil.copy(package, m.root + "/root/kedge.deb")
    return m.sh("apt-get install -y --no-install-recommends ./kedge.deb")


def form(lab, package, _):
    def first(m: Machine) -> None:
        if m.name == "n3":  # a workstation that becomes a node
            install(m, package.replace("/kedge_", "/kedge-client_"))
            m.sh("kedge version && test -e /usr/share/zsh/vendor-completions/_kedge && test ! -e /usr/libexec/kedge/kedged")
            m.sh("kedge import none.ova --dry-run 2>&1 | grep 'import none.ova: No such file'")
        said = install(m, package)
        assert "first node:   kedge init\n" in said and "other nodes:  kedge join TOKEN\n" in said, said

    lab.each(first)
    n1 = lab.machines[1]
    said = n1.sh("kedge init")
    assert "n1 listens on 10.77.0.1:7443 (host0)." in said and "add two more" in said, said
    # n2 and n3 start as clusters of their own. One is reset; the other's data directory is deleted by hand.
    lab.machines[2].sh("kedge init && kedge node reset --yes && ! pgrep -l ^kedge | grep -Ev 'kedge-(host|update)'")
    lab.machines[3].sh("kedge init && systemctl stop kedged && rm -r /var/lib/kedge")
    for i in (2, 3):
        said = lab.machines[i].sh("kedge join " + n1.sh("kedge token"))
        assert "n%d (10.77.0.%d) has joined. %d nodes." % (i, i, i) in said, said
    wait_for(lambda: is_well(n1), 60, "all is well")


def seed(lab: Lab, package: str, _: str) -> None:
    """The sandboxed unit forms a cluster, and deletes its file. The machines are then new again."""
    text = "cluster: shop\nsecret: %s\nnodes:\n%s" % (os.urandom(32).hex(), "".join(
        '  - {name: %s, listen: "%s:7443"}\n' % (m.name, m.address) for m in lab.machines.values()))

    def start(m: Machine) -> None:
        install(m, package)
        m.sh("mkdir -p /etc/kedge && umask 077 && echo '%s' >/etc/kedge/seed.yaml && systemctl start kedge-seed" % text)
        wait_for(lambda: not m.sh("find /etc/kedge -name seed.yaml"), 30, m.name + " has used its seed")

    lab.each(start)
    wait_for(lambda: "Any one node may fail" in lab.machines[1].sh("kedge status", check=False), 30, "all have joined")
    lab.each(lambda m: m.sh("apt-get purge -y kedge && rm -rf /var/lib/kedge /etc/kedge"))


def units(lab: Lab, *_: str) -> None:
    said = lab.machines[1].sh("systemctl list-unit-files --no-legend 'kedge*' | cut -d' ' -f1 | xargs systemd-analyze verify --man=no")
    assert "kedge" not in said, said


def host_integration(lab: Lab, *_: str) -> None:
    """What a container can show of it; tests/kvm.py has the effects."""
    m = lab.machines[3]
    for unit, name, value in (("kedged", "After", "kedge-modules.service"), ("kedged", "DeviceAllow", "/dev/char/10:232"),
                              ("kedged", "CapabilityBoundingSet", "cap_sys_nice"),
                              ("kedge-guests", "After", "libvirt-guests.service")):
        assert value in m.sh("systemctl show -p %s %s" % (name, unit)), (unit, name)
    m.sh("rm -r /run/libvirt && systemctl restart kedged && test -d /run/libvirt")
    wait_for(lambda: is_well(m), 60, "kedged has started without /run/libvirt")


def start_guest(lab, *_):
    n1 = lab.machines[1]
    for name in ("vmlinuz", "initrd.img"):
        shutil.copy(ROOT + "/build/guest/" + name, n1.root + "/root/")
    with open(n1.root + "/root/vm.yaml", "w", encoding="utf-8") as f:
        f.write(GUEST)
    with open(n1.root + "/root/user-data", "w", encoding="utf-8") as f:
        f.write("#cloud-config\npassword: secret\n")
    n1.sh("kedge apply -f vm.yaml --wait")
    wait_for(lambda: "wrote=" in lab.said(), 60, "the guest writes")
    processes = "".join(m.sh("ps -eo uid:10,cgroup:200,comm | grep qemu", check=False) for m in lab.machines.values())
    uid = int(processes.split()[0])
    assert uid in range(2100000000, 2100065536) and ".scope" in processes, processes
    m = lab.guest_at()
    with open(m.root + "/srv/ask.pl", "w", encoding="utf-8") as f:
        f.write(ASK_FOR_DISK)
    run_as = "setpriv --regid=libvirt-qemu --clear-groups --reuid=%d "
    m.sh("ln -s other /var/lib/kedge/run/uids/%d" % (uid ^ 1))
    for user, answer in ((uid, "3"), (uid ^ 1, "80000006")):
        assert m.sh(run_as % user + "perl /srv/ask.pl demo.root").strip() == answer, user
    m.sh(run_as % uid + "sh -c 'kill -0 %s'" % m.qemu())
    m.sh(run_as % (uid ^ 1) + "sh -c '! kill -0 %s'" % m.qemu())


def paste(lab: Lab, *_: str) -> None:
    """Every command that a message suggests works as it stands there, and does what was said."""
    n1 = lab.machines[1]
    for typed in TYPED:
        said = n1.sh("(%s) </dev/null" % typed, check=False)
        commands = re.findall(COMMAND, said)
        assert commands, (typed, said)
        for command in commands:
            n1.sh(command + " </dev/null")
    wait_for(lambda: is_whole(n1) and lab.guest_at(), 60, "all nodes take guests, and the guest runs")
    assert "drained" not in n1.sh("kedge status")
    writes = lab.said().count("wrote=")
    wait_for(lambda: lab.said().count("wrote=") > writes + 1, 60, "the restarted guest has booted")


def own_files(lab: Lab, *_: str) -> None:
    """What has the rights of QEMU can read the guest's kernel, and can neither write nor list anything of the node."""
    m = lab.guest_at()
    files = m.sh("tr '\\0' '\\n' </proc/%s/cmdline | grep -A1 -e ^-kernel$ -e ^-initrd$ | grep /images/" % m.qemu()).split()
    assert len(files) == 2, files
    as_qemu = "setpriv --reuid=$(stat -c %%u /proc/%s) --regid=libvirt-qemu --clear-groups sh -c " % m.qemu()
    for path in files:
        m.sh(as_qemu + "'test -r %s && ! test -w %s && ! chmod 0666 %s 2>/dev/null'" % (path, path, path))
    m.sh(as_qemu + "'! find /var/lib/kedge -mindepth 1 2>/dev/null | grep .'")
    m.sh(as_qemu + "'! cat /var/lib/kedge/console/demo.log 2>/dev/null'")
    m.sh("test -e /proc/%s/fd && ! test -e /var/lib/kedge/run/demo.cidata" % m.qemu())
    assert "/var/lib/kedge/run/demo.cidata (deleted)" in m.sh("ls -l /proc/%s/fd" % m.qemu()), "it has its disk for cloud-init"


def own_disks(lab, *_):
    """A process that has the rights of QEMU opens the disks of the guest in whose scope it is, and no others."""
    m = lab.guest_at()
    for guest, answer in (("demo", "3"), ("other", "80000006")):
        said = m.sh("systemd-run -q --scope --slice=machine.slice --unit='machine-qemu\\x2d99\\x2d%s' --uid=libvirt-qemu "
                    "--gid=libvirt-qemu perl /srv/ask.pl demo.root" % guest)
        assert said.strip() == answer, (guest, said)


def restart(lab, *_):
    for units in ("kedged", "kedge-vol", "kedge-guard", "kedged kedge-vol kedge-guard"):
        for m in lab.machines.values():
            m.sh("systemctl restart " + units)
        lab.goes_on("restart " + units)
    for unit in ("kedged", "kedge-vol", "kedge-guard"):
        for m in lab.machines.values():
            m.sh("systemctl kill -s KILL --kill-who=main " + unit)
        lab.goes_on("SIGKILL to " + unit)


def restart_all(lab: Lab, *_: str) -> None:
    lab.each(lambda m: m.sh("systemctl restart " + SERVICES))
    lab.goes_on("restart of all services on all machines")


def upgrade_all(lab: Lab, _: str, following: str) -> None:
    """At the same time. Each service is another process after that."""
    def processes() -> list[str]:
        return [m.sh("systemctl show --value -p MainPID " + SERVICES) for m in lab.machines.values()]

    before = processes()
    lab.each(lambda m: install(m, following))
    lab.goes_on("upgrade of all machines")
    for old, new in zip(before, processes()):
        assert len(set(old.split()) | set(new.split()) - {"0"}) == 6, (old, new)


def upgrade(lab, _, following):
    version = run("dpkg-deb", "-f", following, "Version").partition("-")[0]
    for m in lab.machines.values():
        install(m, following)
        lab.goes_on("upgrade of " + m.name)
    assert lab.machines[2].sh("kedge --version").strip() == "kedge " + version
    wait_for(lambda: lab.machines[1].sh("kedge node ls --json").count('"guard_version": "%s"' % version) == 3, 30,
             "every guard is of the new release")


def is_whole(m: Machine) -> bool:
    """All nodes are up, and all replicas in sync. Not all is well: no DHCP server answers the guest."""
    return "Any one node may fail" in m.sh("kedge status --check", check=False)


def switch_off(lab: Lab, *_: str) -> None:
    end_orderly(lab, "poweroff")


def reboot(lab: Lab, *_: str) -> None:
    end_orderly(lab, "reboot")


def has_migrated(lab: Lab, boots: int) -> None:
    writes = lab.said().count("wrote=")
    wait_for(lambda: lab.said().count("wrote=") > writes + 1, 60, "the guest writes on another node")
    assert lab.boots() == boots, "the guest was restarted"


def end_orderly(lab, how):
    """The guest migrates live before its node is off."""
    wait_for(lambda: is_whole(lab.machines[1]), 60, "the guest can move")
    before, boots = lab.guest_at(), lab.boots()
    others = [m for m in lab.machines.values() if m is not before]
    before.switch(how)
    has_migrated(lab, boots)
    said = others[0].sh("kedge events --limit 50")
    assert "lease has expired" not in said, said
    before.boot()
    wait_for(lambda: is_whole(others[0]), 60, "all three are back")


def pull_plug(lab: Lab, *_: str) -> None:
    """Of the guest's node: the guest runs elsewhere, and the node is back when it has power."""
    wait_for(lambda: is_whole(lab.machines[1]), 60, "the guest can fail over")  # a restart may have dropped a replica
    before, boots = lab.guest_at(), lab.boots()
    assert before
    before.pull_plug()
    wait_for(lambda: lab.boots() > boots, 60, "the guest counts again")
    before.boot()
    wait_for(lambda: is_whole(before), 60, "all three are back")


def come_back(m: Machine) -> None:
    """The package is installed again on @m: it is the same node."""
    m.sh("test -e /var/lib/kedge/state.db && ! pgrep -x kedged")
    m.sh("apt-get install -y ./kedge.deb")
    wait_for(lambda: is_whole(m), 60, m.name + " is back")


def purge(lab: Lab, *_: str) -> None:
    """The guest migrates live."""
    m, boots = lab.guest_at(), lab.boots()
    said = m.sh("apt-get purge -y kedge")
    assert "Moving the VMs" in said and "killed" not in said.lower() and "rm -r /var/lib/kedge" in said, said
    assert not m.qemu()
    has_migrated(lab, boots)
    come_back(m)


def remove_frozen(lab: Lab, *_: str) -> None:
    """Without its agent the guest is frozen, and runs elsewhere. What is left of it goes with the package."""
    m = lab.guest_at()
    m.sh("systemctl stop kedged.path kedged")
    wait_for(lambda: lab.guest_at(but=m), 20, "the guest runs elsewhere")
    assert m.sh("ps -o state= -p " + m.qemu()).strip() == "T", "the old one is frozen"
    said = m.sh("apt-get remove -y kedge")
    assert "Killed 1 guest that had not shut down." in said and not m.qemu(), said
    come_back(m)


def libvirtd(lab: Lab, *_: str) -> None:
    """Debian's own libvirtd runs the guest on one machine, is restarted under it, and ends and starts it after that."""
    m = next(m for m in lab.machines.values() if not m.qemu())
    m.sh("dpkg -i /srv/libvirtd/*.deb")
    m.sh("sed -i 's|^;* *uri *=.*|uri = qemu:///system|' /var/lib/kedge/kedge.conf && systemctl restart kedged")
    m.sh("grep '^uri = qemu:///system' /var/lib/kedge/kedge.conf")
    for other in lab.machines.values():
        if other is not m:
            other.sh("kedge node drain --force")
    wait_for(m.qemu, 60, "the guest runs by libvirtd")
    process, place = m.qemu(), m.sh("cat /run/libvirt/qemu/demo.pid").strip()
    assert process == place, (process, place)
    wait_for(lambda: "demo: running" in m.sh("journalctl --no-pager -u kedged -n 20"), 30, "it runs")
    for what in ("systemctl restart libvirtd", "systemctl kill -s KILL --kill-who=main libvirtd", "systemctl restart kedged"):
        m.sh(what)
        before = len(lab.said())
        wait_for(lambda size=before: len(lab.said()) > size + 100, 30, "the guest goes on after: " + what)
        assert m.qemu() == process, "it is another one after: " + what
    ends = lab.said().count("powering off")
    m.sh("systemctl restart libvirtd && kedge vm stop demo")
    wait_for(lambda: not m.qemu(), 40, "it ends")
    assert lab.said().count("powering off") == ends + 1, "it did not hear its power button"
    m.sh("kedge vm start demo")
    wait_for(m.qemu, 40, "it runs anew")


def is_lean(lab, *_):
    m = lab.machines[1]
    m.sh("for tool in skopeo bwrap jq mke2fs cpio depmod xz wg dnsmasq smartctl; do command -v $tool || exit; done")
    names = m.sh("dpkg-query -W -f '${Package}\\n'")
    assert not re.findall(r"^(?:libgtk|libgstreamer|mesa|libx11|linux-image).*", names, re.MULTILINE), names


SHORT = (form, is_lean, start_guest, upgrade_all, pull_plug)
FEATURES = (form, host_integration, pools, download, follow_git, build_on_a_node, serve_web, everyday_tasks,
            start_guest, back_up, support_bundle, restart_all, upgrade_all, reboot_all, switch_off, pull_plug,
            shut_down_site, encrypt)
ALL = (seed, form, download, build_on_a_node, serve_web, everyday_tasks, units, watchdog_unit, pools, start_guest,
       own_files, own_disks, back_up, restart, upgrade, reboot_all, switch_off, reboot, pull_plug, shut_down_site,
       paste, purge, remove_frozen, libvirtd)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--release", default=own_release())
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--features", action="store_true")
    parser.add_argument("--prepare", action="store_true")
    parser.add_argument("--prepared", action="store_true")
    args = parser.parse_args()
    if args.prepared:
        packages = PREPARED.read_text("utf-8").splitlines()
    elif args.short:
        packages = [newest_package(), relabel(newest_package())]
    else:
        packages = build(args.release)
    tree = find_tree(args.release, packages[0], more=not args.short)
    if args.prepare:
        PREPARED.write_text("\n".join(packages), "utf-8")
        return 0
    lab = Lab(tree)
    passed = failed = 0
    try:
        lab.begin()
        for step in FEATURES if args.features else SHORT if args.short else ALL:
            step(lab, *packages)
            print("ok     " + step.__name__, flush=True)
            passed += 1
    except AssertionError as e:  # the next steps build on this one
        print("FAILED after %d steps: %s" % (passed, e))
        for m in lab.machines.values():
            print(m.sh("hostname; kedge status; journalctl --no-pager -n 40 -u 'kedge*'", check=False) if m.leader else m.name)
        failed = 1
    finally:
        lab.remove()
    print("%d passed, %d failed" % (passed, failed))
    return failed


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by way of `finally`
    sys.exit(main())
