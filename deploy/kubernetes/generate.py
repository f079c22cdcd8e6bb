#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes the files of a new Kubernetes cluster, with its own CA and join token, for `kedge apply`."""
import argparse
import hashlib
import ipaddress
import json
import os
import pathlib
import re
import secrets
import shlex
import string
import subprocess
import sys
import textwrap

HERE = pathlib.Path(__file__).resolve().parent
SETUP = "/etc/kubernetes-setup/"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("directory", type=pathlib.Path, help="a new directory for the files")
    add("--address", required=True, type=ipaddress.IPv4Interface, help="of the control plane, such as 192.168.1.50/24")
    add("--gateway", required=True, type=ipaddress.IPv4Address, help="of the control plane")
    add("--dns", type=ipaddress.IPv4Address, help="DNS server of the control plane (default: the gateway)")
    add("--ssh-key", required=True, type=pathlib.Path, help="public key file for the user admin")
    for option, kind, default, text in (
            ("--name", str, "k8s", "prefix of the VM names"),
            ("--workers", int, "2", "number of workers"),
            ("--image", str, "debian-13", "a Debian 13 cloud image"),
            ("--disk", str, "20GiB", "size of each VM's disk"),
            ("--network", str, "lan", "a network with DHCP"),
            ("--version", str, "1.34.3", "Kubernetes version"),
            ("--pods", ipaddress.IPv4Network, "10.244.0.0/16", "subnet for pods"),
            ("--services", ipaddress.IPv4Network, "10.96.0.0/16", "subnet for Services")):
        add(option, type=kind, default=default, help=text + " (default: %(default)s)")
    add("--project", help="Kedge project of the VMs (default: that of `kedge apply`)")
    add = parser.add_argument_group("volumes and load balancers; these need each other and --project").add_argument
    add("--driver", type=pathlib.Path, metavar="DEB", help="the package kedge-kubernetes")
    add("--kedge", metavar="URL,...", help="Kedge's nodes as the control plane reaches them, each as https://HOST:7443")
    add("--kedge-ca", type=pathlib.Path, metavar="FILE", help="a copy of a Kedge node's pki/ca.crt")
    add("--kedge-token", type=pathlib.Path, metavar="FILE", help="a token with the role operator in the project")
    args = parser.parse_args()
    driver_options = (args.driver, args.kedge, args.kedge_ca, args.kedge_token)
    if any(driver_options) and not (all(driver_options) and args.project):
        parser.error("the driver needs all of --driver, --kedge, --kedge-ca, --kedge-token and --project")
    if args.kedge and not all(re.fullmatch(r"https://[][\w.:-]+:\d+/?", url) for url in args.kedge.split(",")):
        parser.error("--kedge must look like https://192.168.1.11:7443,https://192.168.1.12:7443")
    if args.project and not re.fullmatch(r"[A-Za-z0-9][\w.-]{0,31}", args.project, re.ASCII):
        parser.error("--project must be a name from `kedge project ls`")
    subnet = args.address.network
    if not re.fullmatch(r"[a-z][a-z0-9-]{0,24}", args.name):
        parser.error("--name must start with a letter, and have at most 25 lowercase letters, digits and hyphens")
    if not re.fullmatch(r"1\.\d+\.\d+", args.version):
        parser.error("--version must look like 1.34.3")
    if args.gateway not in subnet:
        parser.error(f"the gateway is not in {subnet}; check the prefix length of --address")
    if subnet.overlaps(args.pods) or subnet.overlaps(args.services) or args.pods.overlaps(args.services):
        parser.error(f"{subnet}, --pods {args.pods} and --services {args.services} must not overlap")
    if args.directory.exists():
        parser.error(f"{args.directory} exists; edit its files, or name a new directory for a new cluster")
    return args


def openssl(*args: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *args], input=data, stdout=subprocess.PIPE, check=True).stdout


def render(name: str, values: dict[str, object]) -> str:
    return string.Template((HERE / (name + ".in")).read_text()).substitute(values)


def user_data(action: str, files: dict[str, str], values: dict[str, object]) -> str:
    def entry(path: str, mode: str, content: str) -> str:
        return f"- path: {path}\n  permissions: '{mode}'\n  content: |\n" + textwrap.indent(content, "    ")

    unit = render("kubernetes-setup.service", {**values, "action": action})
    return "".join(["#cloud-config\nmanage_etc_hosts: localhost\nwrite_files:\n",
                    *(entry(SETUP + name, "0600", content) for name, content in files.items()),
                    entry(SETUP + "setup.sh", "0644", (HERE / "setup.sh").read_text()),
                    entry("/etc/systemd/system/kubernetes-setup.service", "0644", unit),
                    "runcmd:\n- systemctl enable --now --no-block kubernetes-setup\n- sync\n"])


def read_checked(path: pathlib.Path, pattern: bytes, description: str) -> bytes:
    content = path.read_bytes()
    if not re.fullmatch(pattern, content, re.DOTALL):
        sys.exit(f"generate.py: {path} must contain {description}")
    return content


class Driver:
    """The package is too large for user-data, so each VM gets it as a disk, from an image that is named after it."""

    def __init__(self, args: argparse.Namespace, values: dict[str, object]) -> None:
        package = read_checked(args.driver, rb"!<arch>\ndebian-binary.*", "the Debian package kedge-kubernetes")
        ca = read_checked(args.kedge_ca, rb"(-+BEGIN CERTIFICATE-+[\w+/=\s]+-+END CERTIFICATE-+\s*)+",
                          "only PEM certificates")
        token = read_checked(args.kedge_token, rb"[!-~]+\s*", "only the output of `kedge user token`")
        digest, mib = hashlib.sha256(package).hexdigest(), len(package) // 2**20 + 1
        self.image, self.content = f"{args.name}-driver-{digest[:8]}", package.ljust(mib * 2**20, b"\0")
        self.values = {"driver_disk": f", {{name: driver, size: {mib}MiB, image: {self.image}}}",
                       "volume_slots": "  volume-slots: 16\n", "drain_timeout": "drain-timeout: 15m\n"}
        self.worker_files = {"driver": f"{len(package)} {digest}\n"}
        self.control_files = {**self.worker_files, "kedge-ca.crt": ca.decode().strip() + "\n",
                              "kedge-token": token.decode().strip() + "\n",
                              "controller.conf": render("controller.conf", values)}


def main() -> None:
    args = parse_arguments()
    ssh_key = args.ssh_key.read_text().strip()
    if not re.fullmatch(r"(ssh|ecdsa|sk)-\S+ .+", ssh_key):
        sys.exit(f"generate.py: {args.ssh_key} must contain one public key; name the .pub file")
    key = openssl("ecparam", "-name", "prime256v1", "-genkey", "-noout")
    certificate = openssl("req", "-x509", "-key", "/dev/stdin", "-subj", "/CN=kubernetes", "-days", "3650",
                          "-addext", "keyUsage=critical,digitalSignature,keyCertSign", data=key)
    token = "".join(secrets.choice(string.ascii_lowercase + string.digits) for _ in range(22))
    values = {**vars(args), **{name: json.dumps(getattr(args, name)) for name in ("image", "disk", "network")},
              "interface": args.address, "address": args.address.ip, "dns": args.dns or args.gateway,
              "ssh_key": json.dumps(ssh_key, ensure_ascii=False), "token": token[:6] + "." + token[6:],
              "ca_hash": hashlib.sha256(openssl("pkey", "-pubout", "-outform", "DER", data=key)).hexdigest()}
    control = {"kubeadm.yaml": render("control.yaml", values), "ca.crt": certificate.decode(), "ca.key": key.decode()}
    worker = {"kubeadm.yaml": render("worker.yaml", values)}
    values.update(driver_disk="", volume_slots="", drain_timeout="",
                  project_field=f'project: "{args.project}"\n' if args.project else "")
    commands = [["kedge", "apply", "-f", str(args.directory / "cluster.yaml")]]
    driver = Driver(args, values) if args.driver else None
    if driver:
        values.update(driver.values)
        control.update(driver.control_files)
        worker.update(driver.worker_files)
    files = {".gitignore": "*.user-data\nadmin.conf\ndriver.raw\n",
             "cluster.yaml": render("cluster.yaml", values),
             "control.user-data": user_data("init", control, values),
             "worker.user-data": user_data("join", worker, values)}
    os.umask(0o077)
    args.directory.mkdir(parents=True)
    for name, content in files.items():
        (args.directory / name).write_text(content)
    if driver:
        image = args.directory / "driver.raw"
        image.write_bytes(driver.content)
        commands.insert(0, ["kedge", "image", "add", driver.image, str(image), "--project", args.project])
    print("The user-data files contain secrets; keep them private. To create the cluster, run:")
    for command in commands:
        print(" ", shlex.join(command))


if __name__ == "__main__":
    try:
        main()
    except (OSError, UnicodeError, subprocess.CalledProcessError) as error:
        sys.exit(f"generate.py: {error}")
