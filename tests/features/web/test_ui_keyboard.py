#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Text that is typed at a VM's screen arrives as the keys that XKB translates into that text."""
import ctypes
import pathlib
import string

import harness
import stand_ins
import test_ui

# A boot sector that prints "keys:", and then each scan code as two letters from A to P.
START = b"\xfa\x31\xc0\x8e\xd8\xc7\x06\x24\x00\x40\x7c\xa3\x26\x00\xba\xf8\x03"  # INT 9 is at 0:7c40; DX is COM1
IDLE = b"\xfb\xf4\xeb\xfd"
HANDLER = b"\xe4\x60\x88\xc4\xc0\xe8\x04\x04\x41\xee\x88\xe0\x24\x0f\x04\x41\xee\xb0\x20\xe6\x20\xcf"
SECTOR = (START + b"".join(b"\xb0%c\xee" % byte for byte in b"keys:") + IDLE).ljust(0x40, b"\0") + HANDLER

ASCII = string.ascii_letters + string.digits + string.punctuation + " \t\n"
TEXTS = {("English (US)", "us"): ASCII, ("German", "de"): ASCII + "äöüÄÖÜß§°²³€µéèêÁ",
         ("French", "fr"): ASCII + "éèçàù²°£µ§€êëÂÏ"}
EXTENDED, RELEASED, RIGHT_ALT, EVDEV_OFFSET = 0xe0, 0x80, 100, 8
COMPOSING, COMPOSED = 1, 2


class Xkb:
    """A keyboard with a layout of the X Keyboard Configuration Database, and with dead keys."""

    def __init__(self, layout):
        self.library = ctypes.CDLL("libxkbcommon.so.0")
        context = self.new("context_new", 0)
        names = (ctypes.c_char_p * 5)(b"evdev", b"pc105", layout.encode(), b"", b"")
        self.state = self.new("state_new", self.new("keymap_new_from_names", context, names, 0))
        table = self.new("compose_table_new_from_locale", context, b"en_US.UTF-8", 0)
        self.compose = self.new("compose_state_new", table, 0)

    def new(self, name, *args):
        function = getattr(self.library, "xkb_" + name)
        function.restype = ctypes.c_void_p
        pointer = function(*args)
        assert pointer, name
        return ctypes.c_void_p(pointer)

    def press(self, key):
        library = self.library
        symbol = library.xkb_state_key_get_one_sym(self.state, key)
        library.xkb_compose_state_feed(self.compose, symbol)
        status = library.xkb_compose_state_get_status(self.compose)
        if status == COMPOSED:
            symbol = library.xkb_compose_state_get_one_sym(self.compose)
            library.xkb_compose_state_reset(self.compose)
        character = 0 if status == COMPOSING else library.xkb_keysym_to_utf32(symbol)
        return chr(character).replace("\r", "\n") if character else ""

    def translate(self, scan_codes):
        """In set 1, the keys of the main block have the numbers that Linux gives them."""
        text = ""
        for previous, code in zip([0, *scan_codes], scan_codes, strict=False):
            if code != EXTENDED:
                key = EVDEV_OFFSET + (RIGHT_ALT if previous == EXTENDED else code & ~RELEASED)
                text += "" if code & RELEASED else self.press(key)
                self.library.xkb_state_update_key(self.state, key, int(not code & RELEASED))
        return text


class Keyboard(test_ui.UiCase):
    slow = True
    nodes = 1

    def scan_codes(self):
        log = pathlib.Path(self.c.node(1).console_log("till"))
        _, found, letters = (log.read_bytes() if log.exists() else b"").partition(b"keys:")
        pairs = zip(letters[::2], letters[1::2], strict=False)
        return [(high - 65) << 4 | low - 65 for high, low in pairs] if found else None

    def test_layouts(self):
        b, c = self.b, self.c
        image = pathlib.Path(c.root, "keys")
        image.write_bytes((SECTOR.ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0"))
        c.command(1, "image", "add", "keys", str(image))
        till = stand_ins.vm("till", memory="64MiB", disks=[stand_ins.disk("root", image="keys")])
        c.apply(1, stand_ins.text_of(till))
        self.until(lambda: self.scan_codes() is not None, "the guest listens")
        self.log_in()
        b.go("vms/till/screen")
        for (name, layout), text in TEXTS.items():
            before = len(self.scan_codes())
            b.click("Type text")
            b.submit("Type", text=text, layout=name)
            self.until(lambda before=before, layout=layout, text=text: self.scan_codes()[before:][-1:] >= [RELEASED]
                       and len(Xkb(layout).translate(self.scan_codes()[before:])) >= len(text), "all keys arrive")
            self.assertEqual(Xkb(layout).translate(self.scan_codes()[before:]), text)

        before = self.scan_codes()
        b.click("Type text")
        self.assertEqual(b.value("layout"), "French")
        b.fill("text", "aß")
        b.click("Type")
        b.shows("has no key for “ß”", "dialog [role=alert]")
        self.assertEqual(self.scan_codes(), before)


if __name__ == "__main__":
    harness.main()
