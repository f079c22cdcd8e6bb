#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Random directory trees, which both the source and the container edit between imports."""
import collections
import hashlib
import os
import random
import re
import shlex
import shutil
import stat

import stacks

import harness

ROUNDS = 12 if harness.LONG else 4
DIRECTORIES = ("a", "a.d", "b c")
FILES = ("a-", "é=1", ".wh.x", "-rf", "it's", "n" * 200)
OWNERS = ((0, 0), (1000, 1000), (472, 0), (100000, 70000))
LIST = """cd %s; find . -exec stat -c 'S %%f %%u %%g %%n' {} +; find . -type f -exec md5sum {} +
    find . -type l | while read -r l; do echo "$(readlink -n "$l" | md5sum | cut -c-32)  $l"; done"""

Entry = collections.namedtuple("Entry", "type data mode owner")
NEW_DIRECTORY = Entry(stat.S_IFDIR, b"", 0o755, (0, 0))


def parents(path):
    return [path[:slash.start()] for slash in re.finditer("/", path)]


def content(entry):
    return entry and entry[:2]


def remove(tree, top):
    for path in [path for path in tree if top in (path, *parents(path))]:
        del tree[path]


def merged(base, source, disk):
    """The rules of the guide. Updates @base and @disk, and returns the paths in conflict."""
    conflicts = set()
    for path in sorted(base.keys() - source.keys(), reverse=True):
        if path in disk and content(disk[path]) != content(base[path]):
            conflicts.add(path)
        elif not any(path in parents(other) for other in disk):
            disk.pop(path, None)
        del base[path]
    for path, new in sorted(source.items()):
        old, has = base.get(path), disk.get(path)
        if content(new) != content(old):
            if content(has) not in (None, content(old), content(new)):
                conflicts.add(path)
                continue
            disk.update({parent: source[parent] for parent in parents(path) if parent not in disk})
            disk[path] = has._replace(data=new.data) if has and has.type == new.type else new
        if old and path in disk and disk[path].type == new.type:
            if (old.type, old.mode) == (new.type, disk[path].mode):
                disk[path] = disk[path]._replace(mode=new.mode)
            if old.owner == disk[path].owner:
                disk[path] = disk[path]._replace(owner=new.owner)
        base[path] = new
    return conflicts


class Trees(stacks.Stacks):
    slow = True
    maxDiff = None
    random = random.Random(harness.SEED)

    def path(self, names=FILES):
        return "/".join([".", *self.random.choices(DIRECTORIES, k=self.random.randrange(3)), self.random.choice(names)])

    def entry(self, kind):
        choice = self.random.choice
        if kind == stat.S_IFLNK:
            return Entry(kind, choice((b"/etc", b"../a", b"x" * 300)), 0o777, choice(OWNERS))
        size = choice((0, 1, 30, 30, 41000, 65520, 200000)) if kind == stat.S_IFREG else 0
        return Entry(kind, self.random.randbytes(size), choice((0o600, 0o644, 0o755, 0o1777)), choice(OWNERS))

    def edit_source(self, tree, names):
        for _ in range(40):
            path, action = self.path(names), self.random.randrange(20)
            if action < 3:
                remove(tree, path if action else self.path(DIRECTORIES))
            elif action < 7:
                path = self.random.choice(sorted(path for path in tree if "stable" not in path))
                tree[path] = self.entry(tree[path].type)._replace(data=tree[path].data)
            else:
                remove(tree, path)
                tree.update({parent: self.entry(stat.S_IFDIR) for parent in parents(path)
                             if content(tree.get(parent)) != content(NEW_DIRECTORY)})
                tree[path] = self.entry(stat.S_IFLNK if action == 7 else stat.S_IFREG)

    def edit_inside(self, disk):
        script = ["cd /writable"]
        for _ in range(20):
            path, action = self.path(), self.random.randrange(10)
            word, text = shlex.quote(path), str(self.random.random())
            if action < 2:
                path = path if action else self.path(DIRECTORIES)
                remove(disk, path)
                script.append("rm -rf " + shlex.quote(path))
            elif action < 5 or disk.get(path, NEW_DIRECTORY).type != stat.S_IFREG:
                disk.update({parent: NEW_DIRECTORY for parent in parents(path) if parent not in disk})
                disk[path] = Entry(stat.S_IFREG, text.encode(), 0o644, (0, 0))
                script.append(f"mkdir -p {shlex.quote(parents(path)[-1])}; printf {text} >new; "
                              f"rm -f {word}; mv -T new {word}")
            elif action < 8:
                disk[path] = disk[path]._replace(data=disk[path].data + text.encode())
                script.append(f"printf {text} >>{word}")
            else:
                disk[path] = disk[path]._replace(mode=0o640, owner=(7, 8))
                script.append(f"chown 7:8 {word}; chmod 640 {word}")
        for start in range(1, len(script), 5):
            self.shell("\n".join(script[:1] + script[start:start + 5]))

    def save(self, name, tree):
        shutil.rmtree(self.directory / name, ignore_errors=True)
        for below, entry in sorted(tree.items()):
            path = self.directory / name / below
            if entry.type == stat.S_IFLNK:
                os.symlink(entry.data, path)
            else:
                (path.mkdir if entry.type == stat.S_IFDIR else path.touch)()
                path.chmod(entry.mode)
            if entry.type == stat.S_IFREG:
                path.write_bytes(entry.data)
            os.lchown(path, *entry.owner)

    def compare(self, name, tree):
        lines = {f"S {e.type | e.mode:x} {e.owner[0]} {e.owner[1]} {path}" for path, e in tree.items()}
        lines |= {f"{hashlib.md5(e.data).hexdigest()}  {path}" for path, e in tree.items() if e.type != stat.S_IFDIR}
        self.assertEqual(set(self.shell(LIST % ("/" + name)).splitlines()), lines)

    def test_the_container_sees_the_merged_tree(self):
        self.begin("trees")
        self.describe(app={"image": self.push("1", {"writable/hidden": b"", "mirror/hidden": b""}),
                           "volumes": ["./writable:/writable", "./mirror:/mirror:ro"]})
        base, disk, source, mirror = {}, {}, {".": self.entry(stat.S_IFDIR)}, {".": NEW_DIRECTORY}
        source |= {f"./stable{i}": Entry(stat.S_IFREG, b"", 0o644, (0, 0)) for i in range(80)}  # so it stays one tree
        for number in range(ROUNDS):
            self.edit_source(source, FILES)
            self.edit_source(mirror, FILES + DIRECTORIES)  # so files and directories replace each other
            self.save("writable", source)
            self.save("mirror", mirror)
            before = len(self.log())
            self.load("--restart")
            conflicts = merged(base, source, disk)
            print(f"    round {number}: {len(disk)} entries, {len(conflicts)} conflicts", flush=True)
            self.compare("writable", disk)
            self.compare("mirror", mirror)
            log = self.log()[before:]
            named = {"." + path for path in re.findall("conflict: /writable(.*) (?:has changed on|is gone)", log)}
            self.assertLessEqual(named, conflicts)
            self.assertEqual(len(named) + sum(map(int, re.findall(r"conflict: (\d+) more", log))), len(conflicts))
            self.edit_inside(disk)
        self.save("writable", source)  # with new times
        self.assertRegex(self.load("--restart"), r"\A(.*: unchanged\n)+\Z")


if __name__ == "__main__":
    harness.main()
