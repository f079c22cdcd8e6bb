# SPDX-License-Identifier: Apache-2.0
"""Definitions and backups as Proxmox VE and libvirt write them."""
import hashlib
import random
import struct

UUID = "5d0c1f5e-7a3b-4c62-9d11-0b6f2e8a4c01"
CONF = """#The shop's till%3A do not stop it
#scsi7: local:100/comment.raw
boot: order=scsi1;ide2;net0
cores: 2
ide2: local:iso/debian.iso,media=cdrom,size=600M
memory: 256
meta: creation-qemu=9.2.0,ctime=1750000000
name: shop
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1
net2: e1000=BC:24:11:00:00:02,bridge=vmbr1,link_down=1,tag=20
ostype: l26
parent: before
scsi0: local-lvm:vm-100-disk-0,discard=on,iothread=1,size=4M
scsi1: local:100/vm-100-disk-1.qcow2,size=4M
scsihw: virtio-scsi-single
smbios1: uuid=""" + UUID + """,base64=1,serial=U04gIjQyXA==
sockets: 2
"""
SECTIONS = """
[PENDING]
memory: 8192

[before]
memory: 64
scsi0: local-lvm:vm-100-disk-9,size=1G
snaptime: 1750000001
vmstate: local-lvm:vm-100-state-before
"""
UEFI = "bios: ovmf\nefidisk0: local-lvm:vm-100-disk-2,efitype=4m,size=4M\n"
DOMAIN = """<!-- WARNING: THIS IS AN AUTO-GENERATED FILE. -->
<domain type='kvm'>
  <name>web</name>
  <uuid>""" + UUID + """</uuid>
  <memory unit='KiB'>262144</memory>
  <vcpu placement='static'>2</vcpu>
  <sysinfo type='smbios'><system><entry name='serial'>SN-7</entry></system></sysinfo>
  <os firmware='efi'>
    <type arch='x86_64' machine='pc-q35-10.0'>hvm</type>
    <nvram>/var/lib/libvirt/qemu/nvram/web_VARS.fd</nvram>
    <smbios mode='sysinfo'/>
  </os>
  <clock offset='localtime'/>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2'/><source file='/var/lib/libvirt/images/web.qcow2'/>
      <target dev='vda' bus='virtio'/><boot order='2'/>
    </disk>
    <interface type='network'>
      <mac address='52:54:00:00:00:07'/><source network='default'/><model type='virtio'/><boot order='1'/>
      <address type='pci' domain='0x0000' bus='0x03' slot='0x00' function='0x0'/>
    </interface>
    <sound model='ich9'/>
  </devices>
</domain>
"""
BLOCK, CLUSTER, PER_EXTENT = 4096, 65536, 59


def _with_sum(data, at):
    return data[:at] + hashlib.md5(data).digest() + data[at + 16:]


def vma(conf, drives, is_shuffled=True, firewall=None):
    """An archive by vma_spec.txt. The clusters of all drives are shuffled, as a running guest's writes cause."""
    identity, blobs = bytes(range(16)), bytearray(1)

    def blob(data):
        blobs.extend(struct.pack("<H", len(data)) + data)
        return len(blobs) - len(data) - 2

    names, texts = blob(b"qemu-server.conf\0"), blob(conf.encode())
    more = (blob(b"qemu-server.fw\0"), blob(firewall.encode())) if firewall else (0, 0)
    table = bytes(32) + b"".join(struct.pack(">I4xQ16x", blob(b"drive-%s\0" % name.encode()), len(data))
                                 for name, data in drives.items())
    size = (12288 + len(blobs) + 511) // 512 * 512
    head = struct.pack(">4sI16sQ16xIII1984xII1016xII1016x4x", b"VMA\0", 1, identity, 0, 12288, len(blobs), size, names,
                       more[0], texts, more[1])
    parts = [_with_sum((head + table.ljust(8192, b"\0") + blobs).ljust(size, b"\0"), 32)]
    clusters = [(device, at // CLUSTER, data[at:at + CLUSTER].ljust(CLUSTER, b"\0"))
                for device, data in enumerate(drives.values(), 1) for at in range(0, len(data), CLUSTER)]
    if is_shuffled:
        random.Random(1).shuffle(clusters)
    for first in range(0, len(clusters), PER_EXTENT):
        infos, stored = b"", []
        for device, number, data in clusters[first:first + PER_EXTENT]:
            blocks = {i: data[i * BLOCK:][:BLOCK] for i in range(16) if any(data[i * BLOCK:][:BLOCK])}
            infos += struct.pack(">HxBI", sum(1 << i for i in blocks), device, number)
            stored += blocks.values()
        head = struct.pack(">4s2xH16s16x", b"VMAE", len(stored), identity) + infos
        parts += [_with_sum(head.ljust(512, b"\0"), 24), *stored]
    return b"".join(parts)
