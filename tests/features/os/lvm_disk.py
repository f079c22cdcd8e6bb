# SPDX-License-Identifier: Apache-2.0
"""A disk as Proxmox VE leaves it. LVM's own tools would need the device mapper, which a build machine may lack."""
import secrets
import struct
import subprocess
import zlib

MIB = 1 << 20
START = 3 * MIB  # of the physical volume
LINUX_LVM, BIOS_BOOT = "E6D6D379-F507-44C2-A23C-238F2A3DF928", "21686148-6449-6E6F-744E-656564454649"


def crc(data):
    return struct.pack("<I", ~zlib.crc32(data, ~0xf597a6cf & 0xffffffff) & 0xffffffff)


def volume(name, first):
    return f"""{name} {{\nid = "{secrets.token_hex(16)}"\nstatus = ["READ", "WRITE", "VISIBLE"]\nsegment_count = 1
segment1 {{\nstart_extent = 0\nextent_count = 4\ntype = "striped"
stripe_count = 1\nstripes = ["pv0", {first}]\n}}\n}}\n"""


def write(path, size):
    """The group pve, in the third partition, has the empty volumes swap and root."""
    pv, pv_size = secrets.token_hex(16), size - START - MIB
    with open(path, "wb") as disk:
        disk.truncate(size)
    subprocess.run(["sfdisk", "-q", path], text=True, check=True,
                   input=f"label: gpt\n,1M,{BIOS_BOOT}\n,1M,U\n,{pv_size // MIB}M,{LINUX_LVM}\n")
    text = f"""pve {{\nid = "{secrets.token_hex(16)}"\nseqno = 1\nformat = "lvm2"
status = ["RESIZEABLE", "READ", "WRITE"]
extent_size = 8192\nmax_lv = 0\nmax_pv = 0\nphysical_volumes {{\npv0 {{\nid = "{pv}"\nstatus = ["ALLOCATABLE"]
dev_size = {pv_size // 512}\npe_start = 2048\npe_count = {(pv_size - MIB) // (4 * MIB)}\n}}\n}}
logical_volumes {{\n{volume("swap", 0)}{volume("root", 4)}}}\n}}
contents = "Text Format Volume Group"\nversion = 1\ndescription = ""
creation_host = "pve"\ncreation_time = 1\n\0""".encode()
    areas = struct.pack("<9Q", pv_size, MIB, 0, 0, 0, 4096, MIB - 4096, 0, 0) + struct.pack("<2I", 2, 1)
    label = (struct.pack("<I", 32) + b"LVM2 001" + pv.encode() + areas).ljust(492, b"\0")
    places = struct.pack("<I4Q", 1, 4096, MIB - 4096, 512, len(text))
    header = (b" LVM2 x[5A%r0N*>" + places + crc(text)).ljust(508, b"\0")
    with open(path, "r+b") as disk:
        disk.seek(START + 512)
        disk.write(b"LABELONE" + struct.pack("<Q", 1) + crc(label) + label)
        disk.seek(START + 4096)
        disk.write(crc(header) + header + text)
