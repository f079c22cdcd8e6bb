# SPDX-License-Identifier: Apache-2.0
"""The latent faults of promises.tsv. Each is planted on entry, and repaired on exit."""
import contextlib
import ctypes
import glob
import http.client
import itertools
import json
import os
import pathlib
import signal
import ssl
import stat
import subprocess
import time
from collections.abc import Iterator
from unittest import mock

import disks
import harness
import latent_faults
import traffic
from promise_sites import CLIENT, MANAGEMENT, TILL, Site, echo, web_vm
from test_machine_faults import CLOCK

FAULTS = {}  # by name: what the site needs in addition, and the fault
NUMBERS = itertools.count()
ROUTER, DESK = "10.77.0.254", "10.77.2.50"


def fault(needs=None):
    def register(function):
        FAULTS[function.__name__.replace("_", "-")] = needs, contextlib.contextmanager(function)
        return function
    return register


def run(*argv):
    subprocess.run(argv, check=True)


@contextlib.contextmanager
def replaced(c, i, path, content=b""):
    """In place of the file at @path, node @i sees @content, which is bytes or the path of another file."""
    stand_in, path = content, os.path.realpath(path)
    if isinstance(content, bytes):
        stand_in = pathlib.Path(c.root, f"damaged-{next(NUMBERS)}")
        stand_in.write_bytes(content)
    with open(f"/proc/{c.agent(i)}/ns/mnt", "rb") as namespace:
        call_inside(namespace, "mount", str(stand_in), path)
        try:
            yield
        finally:
            call_inside(namespace, "umount2", path)


def call_inside(namespace, function, *paths):
    """In a child that executes no program there, because its libraries may be the damaged files."""
    bind, detach, libc = 4096, 2, ctypes.CDLL(None)
    arguments = [*map(os.fsencode, paths), *((None, bind, None) if function == "mount" else (detach,))]
    pid = os.fork()
    if pid == 0:
        os._exit(bool(libc.setns(namespace.fileno(), 0) or getattr(libc, function)(*arguments)))
    assert os.waitpid(pid, 0)[1] == 0, f"{function} {paths}"


@contextlib.contextmanager
def changed(command, do, undo):
    run(*command, *do)
    try:
        yield
    finally:
        run(*command, *undo)


@contextlib.contextmanager
def rules(namespace: str, family: str, chain: str) -> Iterator[None]:
    with changed(["ip", "netns", "exec", namespace, "nft"], [f"table {family} fault {{ chain c {{ {chain}; }}; }}"],
                 [f"delete table {family} fault"]):
        yield


# --- what some faults need ---

def desk(s: Site) -> None:
    """A guest on a bridge, which the host's firewall filters as it does with Docker's br_netfilter."""
    harness.ip("-n", s.c.hub, "link", "add", "desks", "up", "type", "bridge")
    harness.ip("-n", s.c.hub, "addr", "add", "10.77.2.100/24", "dev", "desks")
    for node in map(s.c.node, s.hosts):
        harness.ip("-n", s.c.hub, "link", "add", f"d{node.number}", "up", "master", "desks", "type", "veth", "peer",
                   "name", "eth2", "netns", node.namespace)
        run("ip", "netns", "exec", node.namespace, "sh", "-ec", "ip link add br2 up type bridge; ip link set eth2 up "
            "master br2; echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables")
    s.apply({"kind": "network", "name": "desks", "bridge": "br2"},
            web_vm("desk", "desks", DESK, initrd=s.initrd, disks=s.disks()))
    s.c.wait_for(lambda: s.transfers(DESK), harness.BOOT_S, "a client reaches the guest")
    if s.c.vm(1, "desk")["node"] != "n1":
        s.c.command(1, "vm", "move", "desk", "--to", "n1", timeout=200)
    s.probes["desk"] = lambda: s.transfers(DESK)


def no_balancer(s: Site) -> None:
    """Its own trial needs a path from the standby to the backend."""
    s.c.command(1, "delete", "load-balancer", "front")
    del s.probes["address"]


def date(s: Site) -> None:
    s.probes["date"] = s.knows_the_time


def local_clock(s: Site) -> None:
    s.c.command(1, "vm", "set", "till", "clock=local")
    s.c.wait_for(lambda: "the time zone of node n1" in s.c.command(1, "events").stdout, 30, "the site has a zone")
    date(s)


def data(s: Site) -> None:
    s.probes["data"] = lambda: echo(s.c.hub, TILL, 1, "?disk") is not None


def serial_path(s: Site, i: int) -> pathlib.Path:
    return pathlib.Path(f"/dev/ttyKEDGE{s.c.tag}n{i}")


def scale(s: Site) -> None:
    """Each node has a serial port, which is a pseudo terminal."""
    for i in s.hosts:
        terminal = [s.stack.enter_context(open(fd, "r+b", 0)) for fd in os.openpty()][1]
        serial_path(s, i).symlink_to(os.ttyname(terminal.fileno()))
        s.stack.callback(serial_path(s, i).unlink)
    s.apply({"kind": "device", "name": "scale", "type": "serial",
             "nodes": {f"n{i}": {"path": str(serial_path(s, i))} for i in s.hosts}})
    s.c.command(1, "vm", "stop", "till", "--wait")
    s.c.command(1, "vm", "set", "till", "passthrough=[scale]", "placement.nodes=[n1]")
    s.c.command(1, "vm", "start", "till")
    s.c.wait_for(lambda: s.serves(TILL), harness.BOOT_S, "a client reaches the guest")
    s.c.command(1, "vm", "set", "till", "placement.nodes=[]")


def office(s):
    """UEFI, a TPM, a boot from the network, and a tap device in a managed network."""
    network = {"kind": "network", "name": "back", "managed": True}
    if s.c is not s.first:
        s.c.apply(1, json.dumps(network))
    s.apply(network, {"kind": "vm", "name": "office", "memory": "128MiB", "firmware": "uefi", "tpm": True,
                      "boot-order": ["network"], "networks": ["back"], "disks": s.disks(), "qos": {"cpu-limit": 10}})
    s.first.wait_for(lambda: s.first.vm(1, "office")["state"] == "running", 60, "it runs")
    assert s.first.vm(1, "office")["node"] == "n1"
    s.probes["office"] = lambda: s.vm_runs("office")


def router(s):
    forwards = "sysctl.net.ipv4.ip_forward=1 sysctl.net.ipv4.conf.default.send_redirects=0"
    s.apply(web_vm("router", "lan", ROUTER, forwards + " sysctl.net.ipv4.conf.all.send_redirects=0", disks=s.disks()))
    s.c.wait_for(lambda: s.serves(ROUTER), harness.BOOT_S, "the router is up")
    assert s.c.vm(1, "router")["node"] == "n1"


def management_address(s):
    def answers():
        context = ssl.create_default_context(cafile=s.c.node(1).dir + "/pki/ca.crt")
        client = http.client.HTTPSConnection(MANAGEMENT, harness.PORT, timeout=2, context=context)
        with contextlib.suppress(OSError, http.client.HTTPException), traffic.inside(s.c.hub), \
                contextlib.closing(client):
            client.request("GET", "/readyz")
            return client.getresponse().status == 200
        return False

    s.c.command(1, "user", "password", "anna", "--role", "admin", text="correct horse")  # which turns HTTP on
    with latent_faults.http_off(s.c, s.survivors):  # which leaves n1
        s.publish("management", answers, {"kind": "management-address", "name": "default", "address": MANAGEMENT})


def medium(s):
    pathlib.Path(s.c.root, "tools.iso").write_bytes(b"tools" * 4096)
    s.first.command(1, "image", "add", "tools", s.c.root + "/tools.iso")
    s.apply(web_vm("kiosk", "tills", "10.77.1.51", disks=s.disks(), cdrom=["tools"]))
    s.c.wait_for(latent_faults.stored_file(s.c, s.standby, s.c.root + "/tools.iso").exists, 60, "the standby has it")
    s.probes["kiosk"] = lambda: s.vm_runs("kiosk") and s.serves("10.77.1.51")


def backups(s):
    def is_saved():
        return s.c.command(s.standby, "backup", "run", "till", "--target", "nas", check=False).returncode == 0

    os.mkdir(s.c.root + "/nas")
    s.apply({"kind": "backup-target", "name": "nas", "type": "directory", "path": s.c.root + "/nas"},
            {"kind": "backup-policy", "name": "daily", "target": "nas", "vms": ["till"], "interval": "1d",
             "include": ["none"]})
    s.c.wait_for(is_saved, 60, "a backup succeeds")
    s.probes["backup"] = is_saved


def follower(s):
    s.apply(web_vm("kiosk", "tills", "10.77.1.51", disks=s.disks()))
    s.c.wait_for(lambda: s.c.runs_on("kiosk") == 1, harness.BOOT_S, "it runs on n1")
    s.probes["kiosk"] = lambda: s.vm_runs("kiosk")


def restart(s, i, meanwhile=lambda: None, **environment):
    s.c.kill_node(i)
    meanwhile()
    with mock.patch.dict(os.environ, environment):
        s.c.start(i)


def everything(s):
    for add in (office,) if s.c is not s.first else (office, management_address, backups):
        add(s)


@fault(everything)
def none(s):
    yield


# --- the quorum ---

@fault(router)
def witness_behind_router_vm(s):
    with contextlib.ExitStack() as routes:
        for own, peer in (2, 3), (3, 2):
            route = f"{s.c.node(peer).host}/32", "via", ROUTER
            command = ["ip", "-n", s.c.node(own).namespace, "route"]
            routes.enter_context(changed(command, ["add", *route], ["del", *route]))
        yield


@fault()
def witness_behind_node(s: Site) -> Iterator[None]:
    run("ip", "netns", "exec", s.c.node(1).namespace, "sysctl", "-qw", "net.ipv4.ip_forward=1",
        "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
    route = f"{s.c.node(3).host}/32", "via", s.c.node(1).host
    with changed(["ip", "-n", s.c.node(2).namespace, "route"], ["add", *route], ["del", *route]):
        yield


@fault()
def witness_refuses_connections(s: Site) -> Iterator[None]:
    with rules(s.c.node(3).namespace, "ip", "type filter hook input priority 0; tcp flags & (syn | ack) == syn drop"):
        yield


@fault()
def lossy_line(s: Site) -> Iterator[None]:
    with rules(s.c.node(3).namespace, "ip",
               f"type filter hook input priority 0; ip saddr {s.c.node(2).host} numgen random mod 100 < 15 drop"):
        yield


@fault()
def survivors_not_linked(s):
    route = "blackhole", s.c.node(3).host
    with changed(["ip", "-n", s.c.node(2).namespace, "route"], ["add", *route], ["del", *route]):
        yield


@contextlib.contextmanager
def exhausted(directory, option, used):
    """The tmpfs at @directory has nothing left of one resource."""
    with changed(["mount", directory, "-o"], [f"remount,{option}={used(os.statvfs(directory))}"],
                 ["remount,size=1g,nr_inodes=100k"]):
        yield


@fault()
def standby_without_inodes(s):
    with exhausted(s.c.node(s.standby).dir, "nr_inodes", lambda fs: fs.f_files - fs.f_ffree):
        yield


@fault()
def witness_without_inodes(s):
    with exhausted(s.c.node(3).dir, "nr_inodes", lambda fs: fs.f_files - fs.f_ffree):
        yield


@fault()
def witness_full(s):
    with exhausted(s.c.node(3).dir, "nr_blocks", lambda fs: fs.f_blocks - fs.f_bfree + 4):
        yield


@fault()
def standby_full(s):
    """Also of the space that kedged frees by deleting its reserve."""
    def fill():
        with contextlib.suppress(OSError), filler.open("ab", buffering=0) as f:
            while f.write(bytes(1 << 20)):
                pass

    filler = pathlib.Path(s.c.node(s.standby).dir, "filler")
    with exhausted(filler.parent, "nr_blocks", lambda fs: fs.f_blocks - fs.f_bfree + 256):
        for _ in range(20):
            fill()
            time.sleep(0.5)
        yield
        filler.unlink()


@contextlib.contextmanager
def read_only(s, i):
    """The member's data moves to an ext4, which then reacts to an error."""
    directory, image, mount = s.c.node(i).dir, s.c.root + "/ext4.img", s.c.root + "/ext4"

    def move():
        run("mkfs.ext4", "-qF", "-e", "remount-ro", "-d", directory, image, "1G")
        run("mount", "-o", "loop", image, directory)

    def move_back():
        run("umount", "--lazy", directory)
        os.makedirs(mount, exist_ok=True)
        run("cp", "--sparse=always", image, image + ".copy")
        run("mount", "-o", "loop", image + ".copy", mount)
        run("find", directory, "-mindepth", "1", "-delete")
        run("cp", "-aT", mount, directory)
        run("umount", mount)
        os.unlink(image)

    restart(s, i, move)
    s.c.wait_for(lambda: s.claim() == "yes", 90, "the member is back")
    device = subprocess.check_output(["findmnt", "-nt", "ext4", "-o", "SOURCE", directory], text=True).strip()
    pathlib.Path("/sys/fs/ext4", os.path.basename(device), "trigger_fs_error").write_text("test", "utf-8")
    yield
    restart(s, i, move_back)


@fault()
def standby_read_only(s):
    with read_only(s, s.standby):
        yield


@fault()
def witness_read_only(s):
    with read_only(s, 3):
        yield


# --- the standby's machine ---

@fault()
def run_full(s):
    with latent_faults.unmounted(s.c, s.standby, "/run"):
        run("nsenter", "--mount", "--target", str(s.c.agent(s.standby)), "sh", "-c",
            "mount -o remount,nr_blocks=1 /run && echo full >/run/filler")
        yield


@fault(date)
def clock_behind(s):
    """By eight years."""
    library, offset = s.c.root + "/clock.so", pathlib.Path(s.c.root, "behind")
    subprocess.run(["cc", "-shared", "-fPIC", f'-DBEHIND="{offset}"', "-o", library, "-xc", "-"], input=CLOCK,
                   text=True, check=True)
    offset.touch()
    restart(s, s.standby, LD_PRELOAD=library, CLOCK_FREE=str(offset))
    os.truncate(offset, 8 * 365 * 86400)
    yield
    offset.unlink()


@fault(local_clock)
def other_time_zone(s: Site) -> Iterator[None]:
    etc = pathlib.Path(s.c.root, f"etc-{next(NUMBERS)}")
    run("cp", "-a", "/etc", str(etc))
    run("ln", "-sf", "/usr/share/zoneinfo/Pacific/Chatham", str(etc / "localtime"))
    with replaced(s.c, s.standby, "/etc", str(etc)):
        yield


@fault()
def guard_stopped(s: Site) -> Iterator[None]:
    stopped = s.c.guard(s.standby)
    os.kill(stopped, signal.SIGSTOP)
    s.c.wait_for(lambda: s.c.guard(s.standby) not in (None, stopped), 60, "the guard is replaced")
    yield


@fault()
def engine_hung(s: Site) -> Iterator[None]:
    s.c.stop(s.standby, "kedge-vol")
    s.c.wait_for(lambda: s.claim() == "no", 60, "its replica falls behind")
    s.c.wait_for(lambda: s.claim() == "yes", 120, "the engine is replaced")
    yield


def corrupt(s: Site) -> None:
    """Far from where the guest writes."""
    with open(disks.data(s.c, s.standby, "till.root"), "r+b", buffering=0) as replica:
        os.pwrite(replica.fileno(), os.urandom(512), 4000 << 10)


@fault(data)
def corrupt_sector(s: Site) -> Iterator[None]:
    corrupt(s)
    yield
    s.c.command(s.standby, "volume", "verify", "till.root", check=False)


@fault(data)
def corrupt_sector_scrubbed(s: Site) -> Iterator[None]:
    corrupt(s)
    s.c.command(1, "volume", "verify", "till.root")
    yield


@contextlib.contextmanager
def unplugged(path: pathlib.Path) -> Iterator[None]:
    target = path.readlink()
    path.unlink()
    try:
        yield
    finally:
        path.unlink(missing_ok=True)
        path.symlink_to(target)


@fault(scale)
def serial_unplugged(s: Site) -> Iterator[None]:
    with unplugged(serial_path(s, s.standby)):
        yield


@fault(scale)
def serial_without_hardware(s: Site) -> Iterator[None]:
    with unplugged(serial_path(s, s.standby)):
        os.mknod(serial_path(s, s.standby), stat.S_IFCHR | 0o600, os.makedev(4, 255))  # the last UART
        yield


@fault()
def memory_taken(s):
    meminfo = f"MemTotal: {os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGESIZE') >> 10} kB\nMemAvailable: 10240 kB\n"
    with mock.patch.object(s.c.node(s.standby), "inside", with_meminfo(s, meminfo)):
        restart(s, s.standby, KEDGE_LASTING_SEC="1")
    yield
    restart(s, s.standby)


def with_meminfo(s, text):
    inside, path = s.c.node(s.standby).inside, pathlib.Path(s.c.root, "meminfo")
    path.write_text(text, "utf-8")
    return lambda argv: inside(["sh", "-c", f'mount --bind {path} /proc/meminfo && exec "$@"', "-", *argv])


# --- networks ---

@fault()
def no_carrier(s):
    with changed(["ip", "-n", s.c.hub, "link", "set", f"t{s.standby}"], ["down"], ["up"]):
        yield


@fault()
def wrong_switch(s):
    with changed(["ip", "-n", s.c.hub, "link", "set", f"t{s.standby}", "master"], ["other"], ["tills"]):
        yield


@fault()
def low_mtu(s: Site) -> Iterator[None]:
    with changed(["ip", "-n", s.c.node(s.standby).namespace, "link", "set", "eth1", "mtu"], ["1400"], ["1500"]):
        yield


@fault()
def switch_mtu(s: Site) -> Iterator[None]:
    with rules(s.c.hub, "bridge", f"type filter hook postrouting priority 0; oifname t{s.standby} "
               "meta length > 1400 drop"):
        yield


@fault()
def lossy_port(s: Site) -> Iterator[None]:
    with rules(s.c.hub, "netdev", f"type filter hook ingress device t{s.standby} priority 0; "
               "numgen random mod 100 < 40 drop"):
        yield


@fault(no_balancer)
def isolated_ports(s: Site) -> Iterator[None]:
    """The client broadcasts ARP requests, as a gateway does."""
    def ask() -> None:
        traffic.attempt(s.c.hub, "10.77.1.99")
        time.sleep(0.5)

    with contextlib.ExitStack() as ports:
        ports.enter_context(traffic.repeating(ask))
        for i in s.hosts:
            ports.enter_context(changed(["bridge", "-n", s.c.hub, "link", "set", "dev", f"t{i}", "isolated"], ["on"],
                                        ["off"]))
        s.c.holds_for(lambda: not [a for a in s.c.status(1)["alerts"] if a["code"].startswith("network")], 45,
                      "no alarm in two rounds of probes")
        yield


@fault()
def sticky_mac(s: Site) -> Iterator[None]:
    """The switch accepts the guest's address only at the port where it has learned it."""
    mac = s.c.vm(1, "till")["mac"]
    with rules(s.c.hub, "netdev", f"type filter hook ingress device t{s.standby} priority 0; ether saddr {mac} drop"):
        yield


@fault()
def new_nic(s: Site) -> Iterator[None]:
    harness.ip("-n", s.c.node(s.standby).namespace, "link", "set", "eth1", "address",
               f"02:77:00:00:00:{next(NUMBERS) % 256:02x}")
    yield


@fault(desk)
def ufw(s: Site) -> Iterator[None]:
    """Its defaults forward only pings and replies."""
    with rules(s.c.node(s.standby).namespace, "ip", "type filter hook forward priority 0; policy drop; "
               "ct state established,related accept; icmp type echo-request accept"):
        yield


@fault()
def uplink_renamed(s):
    link = ["ip", "-n", s.c.node(s.standby).namespace, "link", "set"]
    with changed(link, ["eth1", "down", "name", "eno2"], ["eno2", "name", "eth1", "up"]):
        yield


# --- addresses, alerts and backups; any surviving host could take these over ---

@fault()
def balancer_without_address(s):
    with contextlib.ExitStack() as addresses:
        for i in s.survivors:
            address = f"10.77.1.{i}/24", "dev", "eth1"
            addresses.enter_context(changed(["ip", "-n", s.c.node(i).namespace, "addr"], ["del", *address],
                                            ["add", *address]))
        yield


@fault()
def backend_admits_one_node(s):
    with latent_faults.blocked(s.c, s.survivors, TILL, 80):
        yield


@fault(management_address)
def http_off(s):
    with latent_faults.http_off(s.c, s.survivors):
        yield


@fault()
def webhook_admits_one_node(s):
    with latent_faults.blocked(s.c, s.survivors, CLIENT, s.receiver.server_port):
        yield


@fault(backups)
def backup_mount_missing(s):
    with latent_faults.unmounted(s.c, s.standby, s.c.root + "/nas"):
        yield


# --- QEMU and its files ---

def add_empty_file(name, patterns, needs=None):
    def plant(s):
        paths = [path for pattern in patterns.split() for path in glob.glob(pattern)]
        with replaced(s.c, s.standby, paths[0]):
            yield

    plant.__name__ = name
    fault(needs)(plant)


add_empty_file("bios", "/usr/share/seabios/bios-256k.bin")
add_empty_file("kernel_loader", "/usr/share/qemu/linuxboot_dma.bin")
add_empty_file("qemu_library", "/usr/lib/*/libpixman-1.so.0")
add_empty_file("uefi_code", "/usr/share/OVMF/OVMF_CODE_4M.fd", office)
add_empty_file("swtpm", "/usr/bin/swtpm", office)
add_empty_file("nic_rom", "/usr/share/qemu/efi-virtio.rom /usr/lib/ipxe/qemu/efi-virtio.rom", office)
add_empty_file("tun_device", "/dev/net/tun", office)


@fault()
def bios_of_the_right_size(s):
    path = "/usr/share/seabios/bios-256k.bin"
    with replaced(s.c, s.standby, path, b"\xf4" * os.path.getsize(path)):  # HLT
        yield


@fault()
def qemu_modules_missing(s):
    with latent_faults.unmounted(s.c, s.standby, glob.glob("/usr/lib/*/qemu")[0]):
        yield


@fault(medium)
def iso_deleted(s):
    latent_faults.stored_file(s.c, s.standby, s.c.root + "/tools.iso").unlink()
    yield


@fault()
def kernel_damaged(s):
    with latent_faults.lost_file(s.c, [s.standby], harness.GUEST + "/vmlinuz", latent_faults.damage):
        yield
    if s.c is not s.first:  # its only host has no other to fetch it from
        restart(s, s.standby)


# --- rules ---

@fault()
def placement_rule(s):
    s.c.command(1, "vm", "set", "till", "placement.nodes=[n1]")
    yield
    s.c.command(s.standby, "vm", "set", "till", "placement.nodes=[]")


@fault(follower)
def start_order(s):
    s.c.command(1, "vm", "set", "kiosk", "placement.after=till", "placement.after-delay=4m")
    yield
    s.c.command(s.standby, "vm", "set", "kiosk", "placement.after=[]")
