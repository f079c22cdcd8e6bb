#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node answers the installer's prompt without any client. The test plays the stand-in guest's serial console."""
import pathlib
import select
import socket
import unittest

import harness
import stand_ins


class KeyPress(unittest.TestCase):
    def test_the_node_presses_enter(self) -> None:
        with stand_ins.Cluster(1, name="key-press") as c, socket.socket(socket.AF_UNIX) as line:
            iso = pathlib.Path(c.root, "setup.iso")
            iso.write_bytes(b"\x11" * 4096)
            c.command(1, "image", "add", "setup", str(iso))
            c.apply(1, stand_ins.text_of(stand_ins.vm("office", firmware="uefi", hyperv=True, cdrom=["setup"])))
            console = pathlib.Path(c.node(1).dir, "console")
            console.mkdir(exist_ok=True)
            line.bind(str(console / (c.vm(1, "office")["uuid"] + ".sock")))
            line.listen()

            def prompt() -> bool:
                with (console / "office.log").open("a", encoding="ascii") as log:
                    log.write("Press any key to boot from CD or DVD.")
                return bool(select.select([line], [], [], 0)[0])

            c.wait_for(prompt, 30, "the node connects to the console")
            with line.accept()[0] as guest:
                self.assertEqual(guest.recv(1), b"\r")


if __name__ == "__main__":
    harness.main()
