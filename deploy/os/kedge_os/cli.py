# SPDX-License-Identifier: Apache-2.0
"""The command kedge-os. Subcommands without a help text are for systemd and kedge-host."""
import argparse
import json
import os
import sys
from pathlib import Path

from . import admin, console, fields, host, install, network, network_change, plan, update


def show_status(args: argparse.Namespace) -> None:
    state = console.status()
    print(json.dumps(state) if args.json else console.render(state))


def show_network(args: argparse.Namespace) -> None:
    record = network.load(network.SAVED).record()
    print(json.dumps(record) if args.json else fields.dump(record).strip())


def apply_network(args: argparse.Namespace) -> None:
    if not 20 <= args.timeout <= 3600:
        raise host.Failure("--timeout is out of range: use 20 to 3600 seconds")
    network_change.apply(network.parse(fields.load(args.file.read(), args.file.name)), args.timeout, args.force)
    show_network(args)


def try_network(args: argparse.Namespace) -> None:
    try:
        network_change.trial(network.parse(fields.load(args.settings, "the network")), args.timeout)
    except host.Failure as error:
        print(error)  # to the journal, because the session may be gone
        raise


def check_seed(args: argparse.Namespace) -> None:
    nodes = plan.check_seed(args.file.read())
    print(json.dumps({"nodes": nodes}) if args.json else f"{args.file.name} is valid, and installs {', '.join(nodes)}")


def show_update(_: argparse.Namespace) -> None:
    for key, value in update.status().items():
        print(f"{key}={value}")


def offer_update(args: argparse.Namespace) -> None:
    version = update.offer(args.directory.absolute(), args.version)
    print(json.dumps({"version": version}) if args.json else
          f"all nodes are offered {version}; to install it: kedge node update --all")


def add_network(parent: argparse.ArgumentParser, output: argparse.ArgumentParser) -> None:
    verbs = parent.add_subparsers(required=True, metavar="COMMAND")
    verbs.add_parser("show", parents=[output], help="print the saved settings").set_defaults(run=show_network)
    verbs.add_parser("restore").set_defaults(run=lambda _: network_change.restore())
    apply = verbs.add_parser("apply", parents=[output], help="try new settings, and revert unless they work")
    apply.add_argument("file", type=argparse.FileType("rb"), help="as printed by show; - is standard input")
    apply.add_argument("--timeout", type=int, default=90, metavar="SECONDS", help="when to revert (default: 90)")
    apply.add_argument("--force", action="store_true", help="do not drain the node; its VMs may freeze or fail over")
    apply.set_defaults(run=apply_network)
    trial = verbs.add_parser("trial")
    trial.add_argument("settings")
    trial.add_argument("timeout", type=int)
    trial.set_defaults(run=try_network)


def add_update(parent: argparse.ArgumentParser) -> None:
    verbs = parent.add_subparsers(required=True)
    verbs.add_parser("refresh").set_defaults(run=lambda _: update.refresh())
    verbs.add_parser("status").set_defaults(run=show_update)
    # An interrupted install leaves nothing to recover.
    for name, step in (("download", update.download), ("install", update.install), ("confirm", update.confirm),
                       ("recover", lambda _: None)):
        verb = verbs.add_parser(name)
        verb.add_argument("version")
        verb.set_defaults(step=step, run=lambda args: args.step(args.version))


def main(argv: list[str]) -> int:
    output = argparse.ArgumentParser(add_help=False)
    output.add_argument("--json", action="store_true", help="print JSON")
    parser = argparse.ArgumentParser(prog="kedge-os", description="Manage a host that runs Kedge's image.")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    commands.add_parser("status", parents=[output], help="show what the console shows").set_defaults(run=show_status)
    add_network(commands.add_parser("network", help="show or change the LAN settings"), output)
    check = commands.add_parser("check-seed", parents=[output], help="check a seed file for the installer's stick")
    check.add_argument("file", type=argparse.FileType("rb"), help="- is standard input")
    check.set_defaults(run=check_seed)
    offer = commands.add_parser("offer", parents=[output], help="give all nodes an update from a directory")
    offer.add_argument("directory", type=Path, help="a copy of the build's directory updates")
    offer.add_argument("version", nargs="?", help="the newest by default")
    offer.set_defaults(run=offer_update)
    add_update(commands.add_parser("update"))
    commands.add_parser("install").set_defaults(run=lambda _: install.install())
    commands.add_parser("create-admin").set_defaults(run=lambda _: admin.create())
    commands.add_parser("console").set_defaults(run=lambda _: console.watch())
    commands.add_parser("check-boot").set_defaults(run=lambda _: update.check_boot())
    args = parser.parse_args(argv)
    os.umask(0o022)
    try:
        args.run(args)
    except (host.Failure, OSError) as error:
        print(f"kedge-os: {error}", file=sys.stderr)
        return 1
    return 0
