#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The style test: formatting, layers, length, complexity, banned calls and the other habits that can be checked.

usage: tests/style.py              check the tree, after checking that each rule can fail
       tests/style.py --self-test  only the latter: planted violations, each of which its rule must catch

Prints one line per violation and ends with the counts, one case per rule and one per planted violation.
"""
import concurrent.futures
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import style_cli

# Which other folders' public header (folder/folder.h) a folder may include: only such as stand above it here, so that
# there is no circle. None: anything.
LAYERS = {
    "base": [],
    "proto": ["base"],
    "resource": ["base", "proto"],
    "storage": ["base"],
    "net": ["base", "proto", "storage"],
    "store": ["base", "proto", "storage"],
    "scheduler": ["base", "proto"],
    "consensus": ["base", "proto", "storage", "net", "store"],
    "http": ["base"],
    "lan": ["base"],
    "health": ["base", "lan"],
    "hypervisor": ["base", "lan", "health"],
    "volume": ["base", "proto", "storage"],
    "firmware": ["base"],
    "guard": ["base"],
    "node": ["base", "proto", "resource", "store", "scheduler", "consensus"],
    "host": ["base", "proto", "storage", "net", "store", "lan", "health", "hypervisor", "node"],
    "devices": ["base", "proto", "resource", "store", "hypervisor", "node"],
    "migration": ["base", "proto", "net", "store", "volume", "hypervisor", "node", "host"],
    "image": ["base", "proto", "resource", "net", "store", "consensus", "node", "host"],
    "worker": ["base", "http", "proto", "net"],
    "service": ["node", "image"],
    "job": ["service", "base", "proto", "store", "consensus", "node", "host", "image", "worker"],
    "power": ["base", "node"],
    "pki": ["storage", "net", "node"],
    "api": ["base", "proto", "resource", "storage", "net", "lan", "store", "scheduler", "consensus", "health", "hypervisor",
            "node", "host", "devices", "migration", "image", "service", "job", "power", "pki"],
    "agent": ["base", "proto", "resource", "net", "lan", "store", "consensus", "hypervisor", "node", "host",
              "image", "api", "worker", "job", "power", "pki", "storage"],
    "layers": ["base"],
    "convert": ["base", "http", "proto", "resource"],
    "support": ["proto", "resource"],
    "cli": ["base", "http", "proto", "resource", "net", "convert", "storage", "support"],
    "tests": None,
    "bench": None,
}

TOP_DIRECTORIES = ["agent", "base", "bench", "cli", "consensus", "debian", "deploy", "docs", "features", "hypervisor", "net",
                   "proto", "store", "tests", "volume", ".ci", ".github"]

# Headers that are public too.
PUBLIC_HEADERS = {"agent/api/cluster/removals.h": "agent", "store/cluster/removal.h": "api",
                  "proto/resource/presets.h": "cli",
                  "agent/api/feature.h": "agent", "agent/api/standby/checks.h": "agent", "agent/image/scrub.h": "api",
                  "agent/api/vms/site_zone.h": "agent", "agent/config.h": "api", "agent/job/attempt.h": "api",
                  "agent/node/pools.h": "host", "agent/node/risk.h": "api",
                  "agent/node/started.h": "agent", "agent/scheduler/disks.h": "node", "agent/scheduler/holds.h": "api",
                  "store/vms/home.h": "api", "agent/scheduler/stranded.h": "node", "hypervisor/interface.h": "host"}

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
with open(os.path.join(ROOT, "features/CMakeLists.txt")) as listing:
    LISTING = listing.read()
FEATURES = re.search(r"set\(KEDGE_FEATURES(.*?)\)", LISTING, re.S).group(1).split()

# A file's layer is the innermost of its directories that is named here.
LAYER_NAMES = [*LAYERS, *FEATURES, "auth", "keys", "repository"]

# Any layer includes these directly. They are not in base/base.h, so that a change does not rebuild everything.
UTILITY_HEADERS = ["base/%s.h" % name for name in ("backoff", "codec", "confine", "crash", "crypto", "data_dir", "date",
                                                   "derive", "firmware_volume", "helper", "listen",
                                                   "mask", "notify", "spawn", "utf16")] + [
    "base/child_files.h", "base/overwrite.h", "base/storage/data_file.h", "store/volumes/guest_files.h",
    "base/storage/data_discard.h", "volume/nbd/nbd_wire.h",
    "proto/call.h", "proto/result.h", "proto/resource/presets.h", "proto/replica_label.h", "proto/resource/label.h", "proto/unpack_mask.h",
    "proto/resource/variables.h",
    "net/leased.h", "net/validity.h", "store/volumes/rewinds.h", "base/container_names.h",
    "base/cluster_name.h",
    "base/cpu_levels.h", "base/subnet_move.h", "store/vms/boot_once.h",
    "net/records.h", "store/database/background.h", "store/volumes/copy.h", "store/volumes/doubts.h", "store/vms/patching.h", "store/database/unreadable.h",
    "store/volumes/absent.h", "store/vms/attachments.h", "store/vms/deleted.h", "store/volumes/rollback.h", "store/database/trial.h",
    "store/objects/counts.h", "store/vms/rename.h", "base/calendar.h", "base/calendar_zone.h", "proto/effects.h",
    "store/backups/site_notes.h", "store/backups/former_copies.h", "net/names.h", "agent/node/departure.h",
    "agent/node/votes/votes.h",
    "proto/segments.h", "net/segments.h", "agent/node/links.h",
    "base/resident.h", "base/shorten.h", "store/history/silences.h",
    "store/history/guest_state.h", "store/volumes/volume_tuning.h", "store/volumes/fetch.h",
    "store/cluster/unreliable.h", "agent/node/unreliable.h", "store/history/interruptions.h", "agent/node/interruptions.h",
    "store/backups/restore.h", "base/node_import.h",
    "store/volumes/successor.h", "store/vms/condition.h", "store/vms/drill.h", "agent/node/failures.h",
    "agent/node/cluster_time.h", "agent/node/evidence.h", "agent/node/risk.h", "agent/api/standby/promise.h", "base/blank_export.h", "net/lan/next_hop.h", "base/codec.h",
    "base/node_set.h", "proto/resource/inline_text.h", "agent/api/vms/networks.h", "agent/node/growth.h", "agent/scheduler/reserve.h",
    "store/volumes/declaration.h", "store/vms/failures.h", "store/vms/shutdown.h", "agent/node/profiles.h", "agent/node/shutdown.h"]

# A library that has an owner: only these folders include its headers.
OWNED_LIBRARIES = {
    "raft": ["consensus"],
    "libvirt": ["hypervisor"],
    "netlink": ["lan"],
    "nftables": ["lan"],
    "sqlite3": ["store", "repository"],
    "mbedtls": ["net"],
    "nettle": ["base", "storage"],
    "uv": ["backup", "identity", "encryption", "repository", "net", "consensus", "guard", "volume", "host", "image", "api", "agent", "cli", "job", "notification",
           "metrics", "migration", "devices", "audit", "pki", "service", "web"],
    "png": ["cli"],
    "libwebsockets": ["web"],
    "libnbd": ["convert", "firmware", "repository"],
    "openssl": ["fleet", "keys", "web", "repository", "convert"],
    "curl": ["http"],
    "archive": ["convert", "layers", "support"],
    "seccomp": ["worker", "convert", "firmware"],
    "zstd": ["repository"],
    "argon2": ["auth"],
    "qrencode": ["api"],
    "ldap": ["worker"],
}

LOGGING_FOLDERS = ["keys", "encryption", "firmware", "power", "host", "image", "api", "agent", "lan", "guard", "cli", "volume", "tests", "bench",
                   "metrics", "planning", "service", "job", "backup", "snapshots", "second_site",
                   "worker", "web", "migration", "repository", "audit", "pki", "gitops", "fleet",
                   "disks", "hosts"]
PRINTING_FILES = {
    "features/containers/layers/main.c": "its caller shows the line",
    "base/log.c": "what the others log through",
    "base/check.c": "the last words before abort()",
    "store/database/sql.c": "the last words before abort()",
}

FUNCTION_LINES_MAX = 100
FUNCTION_LINES_P99 = 70
COMPLEXITY_MAX = 15
FILE_LINES_MAX = 600
LONG_FILES = {  # path: why it is better long than cut
    "tests/unit/consensus/test_raft_traps.c": "all cases play the other end of one node",
}

BANNED_CALLS = ["sprintf", "vsprintf", "strcpy", "strcat", "strtok", "atoi", "atol", "atof", "alloca", "rand", "srand",
                "random", "gets", "gettimeofday", "time",
                "virDomainDetachDevice", "virDomainDetachDeviceAlias", "virDomainDetachDeviceFlags"]  # docs/internals/platform.md
# A pattern, the file that implements it, and the files or directories that need their own.
SINGLE_IMPLEMENTATIONS = [
    (r"(?:= |\()v?fork\(\)|posix_spawnp?\([^)]", "base/spawn.c",  # these run their own code in the child
     ["agent/guard/spare.c", "features/containers/init/", "cli/convert/tool.c", "cli/objects/edit.c", "cli/volumes/source.c", "hypervisor/firmware/",
      "cli/imports/import_cleanup.c", "features/builds/worker/tool.c"]),
    (r'"/proc/self/exe"', "base/helper.c", []),
    (r"\bset(?:res?)?uid\(", "base/confine.c", ["features/containers/init/"]),
    (r'2 \* \w+, (?:3, )?"%0?2x"|"%%%02X"|(?i:0x0*100000001b3|0x0?1000193)|EVP_(?:En|De)codeBlock|mbedtls_base64_',
     "base/codec.c", ["net/cipher.c"]),  # PEM has line breaks
    (r"\bstrptime\(", "base/date.c", ["features/identity/kinds/user_token.c"]),  # it accepts February 30
    (r"\b2 \* [\w>.-]*(?:backoff|retry|pause|delay)|(?:backoff|retry|pause|delay) \*=? 2\b", "base/backoff.h", []),
    (r"\bcurl_easy_init\b", "net/http/http.c", []),
]
# Searches in messages that are allowed: by file, parts of the expressions, and the reason.
EARLIER_RELEASE = "only for an earlier release, which sends no code"
STORED_REASON = "a stored reason, whose beginning is a shared constant"
OTHER_PROGRAM = "the text of another program"
OWN_PREFIX = "only shortens the text by a prefix"
MESSAGE_SEARCHES = {
    "cli/objects/merge.c": (["original.text"], "it rewrites the place that an error names, and decides nothing"),
    "agent/api/objects/views.c": (["REASON_PROGRAM"], STORED_REASON),
    "agent/host/guest_container.c": (["REASON_"], STORED_REASON),
    "agent/node/node_rules.c": (["REASON_"], STORED_REASON),
    **dict.fromkeys(("features/backup/liveness.c", "features/second_site/job.c", "features/compose/api/members.c",
                     "features/containers/api/repair.c"), (["REASON_"], STORED_REASON)),
    "agent/node/node_power_off.c": (["REASON_"], STORED_REASON),
    "store/database/session.c": ([" since revision "], "an answer that an earlier level has stored without a code"),
    "features/fleet/hub_rollouts.c": (["FLEET_VALUE_MISSING"], EARLIER_RELEASE),
    "cli/imports/import_volume.c": (['": "', "<import>:", "error while reading"], OWN_PREFIX + ", or is qemu-img's"),
    "cli/objects/set.c": (['": "', "LABEL"], OWN_PREFIX),
    "volume/engine/engine_volume.c": (["open replica"], OWN_PREFIX),
    "features/encryption/keys/vault.c": (["source address"], OTHER_PROGRAM),
    "features/gitops/git.c": (["returned error"], OTHER_PROGRAM),
    "features/policy/packages.c": (["Linux version"], OTHER_PROGRAM),
    "net/http/http.c": (["Unsupported proxy"], OTHER_PROGRAM),
    "net/lan/nft.c": (["flags dynamic"], OTHER_PROGRAM),
}
# The one client of the control API, and the files that do a part of its job, with the reason.
CALL_FILE = "proto/call.c"
OWN_SESSIONS = {
    "features/web/rest.c": "its parameters are JSON, and an Idempotency-Key determines the session",
}
OWN_ERROR_READERS = {
    "proto/error.c": "it implements the error's map",
    "features/audit/api/audit_hooks.c": "it scans only the head of each response, because the result can be long",
}
OWN_TRANSIENT_SETS = {}
# store/ and its tests, of which some lie beside their feature.
OLD_LEVELS_READERS = ("store/", "tests/unit/store/", "tests/features/backup/test_store_",
                      "tests/features/incidents/test_interruptions.c", "tests/features/outages/test_rules.c",
                      "tests/features/undelete/test_deleted.c", "tests/unit/host/test_power.c", "tests/unit/node/test_jobs.c")
WALL_CLOCK_FILE = "base/clock.c"
CLANG_FORMAT = "clang-format-22"  # other releases format a little differently
# Old files that it would change.
OLD_FORMAT_FILES = {
    "agent/api/alerts/troubles.h", "agent/api/cluster/join.c", "agent/host/guard_link.c", "proto/peer.h",
    "agent/api/vms/networks.c", "agent/node/node_networks.c", "base/limits.h", "base/timing.h", "base/types.h",
    "proto/message.h", "proto/resource/internal.h", "proto/resource/kind.h", "proto/resource/table.h",
    "store/database/sql.h", "tests/sim/disks.c", "tests/sim/faults.c", "tests/unit/node/test_started.c",
    "tests/unit/volume/test_volume_nbd_client.c", "tests/unit/volume/test_volume_nbd_help.c",
    "tests/volume_sim/stories.c", "volume/core/core_disk.c", "volume/core/core_flush.c", "volume/core/core_guest.c",
    "volume/core/core_scrub.c", "volume/engine/engine_internal.h", "volume/main.c", "volume/replica/format.h",
    "volume/replica/pages.c",
}

ME = "tests/style.py"
TEXT_SUFFIXES = (".c", ".h", ".py", ".sh", ".cmake", ".txt", ".md", ".conf", ".yaml", ".json", ".service", "/run", "/init",
                 ".ts", ".go")


def layer_of(path):
    by_directory = [name for name in reversed(path.split("/")[:-1]) if name in LAYER_NAMES]
    return "tests" if path.startswith("tests/") else (by_directory or [os.path.dirname(path)])[0]


def rank_of(path):
    """The position of a file's feature in the list; -1 for the core."""
    return FEATURES.index(path.split("/")[1]) if path.startswith("features/") else -1


class Source:
    """A file of the tree; `code` is its text with comments and literals blanked, line for line."""

    def __init__(self, path, text):
        self.path = path
        self.text = text
        self.folder = layer_of(path)
        self.is_c = path.endswith((".c", ".h"))
        self.is_header = path.endswith(".h")
        self.is_test = self.folder in ("tests", "bench")
        self.code = blank_comments(text) if self.is_c else text

    def find(self, pattern, text=None):
        """(line, match) of every match."""
        text = self.code if text is None else text
        for m in re.finditer(pattern, text, re.MULTILINE):
            yield text.count("\n", 0, m.start()) + 1, m


class Tree:
    def __init__(self, root, paths):
        self.root = root
        self.sources = []
        for path in sorted(paths):
            with open(os.path.join(root, path), encoding="utf-8") as f:
                self.sources.append(Source(path, f.read()))
        self.c = [s for s in self.sources if s.is_c]

    def run(self, command, **kwargs):
        return subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=False, **kwargs)


def blank_comments(text):
    token = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'', re.DOTALL)
    text = re.sub(r"(?<=[\da-fA-F])'(?=[\da-fA-F]{2})", "0", text)  # digit separators

    def blank(m):
        piece = m.group(0)
        if piece[0] == '"' and is_include(text, m.start()):
            return piece
        return re.sub(r"[^\n]", " ", piece)

    return token.sub(blank, text)


def is_include(text, at):
    line = text[text.rfind("\n", 0, at) + 1:at]
    return re.match(r"\s*#\s*include\s*$", line) is not None


# --- rules: each yields (path, line, what) -------------------------------------------------------------------------

def rule_format(tree):
    paths = [s.path for s in tree.c if s.path not in OLD_FORMAT_FILES]
    done = tree.run([CLANG_FORMAT, "--dry-run", "-Werror", "--ferror-limit=1", *paths])
    found = re.findall(r"^(\S+):(\d+):\d+: error: ", done.stderr, re.MULTILINE)
    for path, line in found:
        yield path, int(line), "is not formatted (%s -i %s)" % (CLANG_FORMAT, path)
    if done.returncode != 0 and not found:
        yield ".", 0, "%s has failed: %s" % (CLANG_FORMAT, done.stderr[:200])


def circles(layers):
    """(folder, used) where the table lets a folder use one that does not stand above it."""
    order = list(layers)
    for folder, allowed in layers.items():
        for used in allowed or []:
            if used not in order[:order.index(folder)]:
                yield folder, used


def rule_layer(tree):
    for folder, used in circles(LAYERS):
        yield ME, 1, "the table of layers lets %s/ use %s/, which does not stand above it there" % (folder, used)
    for s in tree.sources:
        if "/" in s.path and s.path.split("/")[0] not in TOP_DIRECTORIES:
            yield s.path, 1, "is in a new top-level directory; a feature belongs in features/"
    for s in tree.c:
        if s.folder not in LAYER_NAMES:
            yield s.path, 1, "folder %s/ is not in the table of layers" % s.folder
            continue
        for line, m in s.find(r'^\s*#\s*include\s*"([^"]*)"'):
            why = include_is_wrong(s.path, m.group(1))
            if why:
                yield s.path, line, "includes \"%s\": %s" % (m.group(1), why)


def include_is_wrong(path, name):
    folder = layer_of(path)
    allowed = LAYERS.get(folder, [])
    if allowed is None or name in UTILITY_HEADERS or PUBLIC_HEADERS.get(name) == folder:
        return None
    if rank_of(name) > rank_of(path):
        return "only a later feature may use a feature"
    if rank_of(path) >= 0 or rank_of(name) >= 0:
        return None
    target = layer_of(name)
    if target == folder:
        return None
    if target not in LAYERS:
        return "write it as folder/file.h"
    if target not in allowed:
        return "%s/ may not use %s/" % (folder, target)
    if name.split("/")[-2:] != [target, target + ".h"]:
        return "of another folder only %s/%s.h may be included" % (target, target)
    return None


def rule_levels(tree):
    """Only the replay of old logs needs the levels that no peer has any more."""
    for s in tree.c:
        if not s.path.startswith(OLD_LEVELS_READERS):
            for line, _ in s.find(r'^\s*#\s*include\s*"store/levels\.h"'):
                yield s.path, line, "store/levels.h is only for store/: all other code runs at CLUSTER_LEVEL_LOWEST or above"
        elif s.is_header and s.path in ("store/store.h", *UTILITY_HEADERS, *PUBLIC_HEADERS):
            for line, _ in s.find(r'^\s*#\s*include\s*"store/levels\.h"'):
                yield s.path, line, "a public header must not include store/levels.h"


# Functions of mbedTLS that use only their arguments, and so need no TLS_CALL.
STATELESS_TLS = (r"\w+_init|base64_decode|pk_get_bitlen|ssl_(check_pending|conf_\w+|config_defaults|get_\w+|set_bio|set_hostname)"
                 r"|x509_dn_gets|x509write_\w+_(free|set_\w+)")


def rule_library(tree):
    wrapped = {m.group(1) for s in tree.c if s.path == "net/tls_library.h" for _, m in s.find(r"#define mbedtls_(\w+)")}
    for s in tree.c:
        if s.is_test:
            continue
        for line, m in s.find(r"^\s*#\s*include\s*<(\w+)[./]"):
            owners = OWNED_LIBRARIES.get(m.group(1))
            if owners is not None and s.folder not in owners:
                yield s.path, line, "uses %s, which belongs to %s" % (m.group(1), ", ".join(owners))
        if not s.path.startswith("net/tls_library."):
            for line, m in s.find(r"\bmbedtls_(\w+)\("):
                if m.group(1) not in wrapped and not re.fullmatch(STATELESS_TLS, m.group(1)):
                    yield s.path, line, "%s) must be wrapped in net/tls_library.h" % m.group(0)
        if s.path == "consensus/consensus.h":
            for line, m in s.find(r"<raft"):
                yield s.path, line, "no raft type belongs in the public header"


def rule_sentence(tree):
    head = re.compile(r"/\* SPDX-License-Identifier: Apache-2\.0\n \* [^\s*](?:(?!\*/).)*?\.", re.DOTALL)
    for s in tree.c:
        if not head.match(s.text):
            yield s.path, 1, "must begin with the SPDX line and one sentence that says what the file is for"


def rule_alone(tree):
    flags = ["-x", "c", "-std=gnu23", "-D_GNU_SOURCE", "-DKEDGE_VERSION=\"\"", "-I.", "-fsyntax-only",
             "-Werror=implicit-function-declaration", *pkg_config_flags()]

    def compiles(s):
        return s, tree.run(["gcc", *flags, s.path])

    headers = [s for s in tree.c if s.is_header]
    with concurrent.futures.ThreadPoolExecutor(max_workers=2) as pool:
        for s, done in pool.map(compiles, headers):
            if done.returncode != 0:
                error = next((line for line in done.stderr.splitlines() if "error:" in line), done.stderr[:200])
                yield s.path, 1, "does not compile alone: %s" % error


def pkg_config_flags():
    flags = []
    for name in ("raft", "libuv", "sqlite3", "msgpack-c", "msgpack", "yaml-0.1", "inih", "libxml-2.0", "libvirt", "cmocka",
                 "p11-kit-1"):
        done = subprocess.run(["pkg-config", "--cflags", name], capture_output=True, text=True, check=False)
        if done.returncode == 0:
            flags += done.stdout.split()
    return flags


def plain_c(code):
    """Without what misleads pmccabe: attributes, the words of C++, and conditions, of which it reads only one branch."""
    code = re.sub(r"\[\[.*?\]\]|__attribute__\(\(packed\)\)|^#(?:if|el|endif).*", "", code, flags=re.MULTILINE)
    return re.sub(r"\b(class|namespace|operator|template)\b", r"\1_", code)


@functools.cache
def functions(tree):
    """(path, line, name, lines, complexity) of every function outside the tests, from pmccabe."""
    sources = [s for s in tree.c if not s.is_test]
    with tempfile.TemporaryDirectory(prefix="kedge-style-") as directory:
        for number, s in enumerate(sources):
            pathlib.Path(directory, str(number)).write_text(plain_c(s.code), "utf-8")
        done = subprocess.run(["pmccabe", *map(str, range(len(sources)))], cwd=directory, capture_output=True, text=True,
                              check=False)
    rows = re.findall(r"^(\d+)\s+\d+\s+\d+\s+(\d+)\s+(\d+)\s+(\d+)\(\d+\): (\S+)", done.stdout, re.MULTILINE)
    return [(sources[int(number)].path, int(line), name, int(lines), int(complexity))
            for complexity, line, lines, number, name in rows]


def rule_measured(tree):
    """Only a function has braces alone on their lines, without indentation. pmccabe must find each where it ends."""
    ends = {(path, line + lines - 1) for path, line, _, lines, _ in functions(tree)}
    for s in tree.c:
        for line, m in s.find(r"(?s)^\{$.*?^\}") if not s.is_test else ():
            if (s.path, line + m.group(0).count("\n")) not in ends:
                yield s.path, line, "pmccabe cannot measure this function: adapt plain_c() in %s" % ME


def rule_length(tree):
    lengths = []
    for path, line, name, lines, _ in functions(tree):
        lengths.append(lines)
        if lines > FUNCTION_LINES_MAX and not name.endswith("_tick"):
            yield path, line, "%s() has %d lines, at most %d" % (name, lines, FUNCTION_LINES_MAX)
    lengths.sort()
    p99 = lengths[min(len(lengths) - 1, len(lengths) * 99 // 100)] if len(lengths) >= 100 else 0
    if p99 > FUNCTION_LINES_P99:
        yield ".", 0, "99 %% of the functions should have at most %d lines, it is %d" % (FUNCTION_LINES_P99, p99)


def rule_complexity(tree):
    for path, line, name, _, complexity in functions(tree):
        if complexity > COMPLEXITY_MAX and not name.endswith("_tick"):
            yield path, line, "%s() has complexity %d, at most %d" % (name, complexity, COMPLEXITY_MAX)


def rule_banned(tree):
    call = r"(?<![\w.>])(%s)\s*\(" % "|".join(BANNED_CALLS)
    for s in tree.c:
        for line, m in s.find(call):
            if not (m.group(1) in ("time", "gettimeofday") and s.path == WALL_CLOCK_FILE):
                yield s.path, line, "%s() is banned" % m.group(1)
        if s.path not in (WALL_CLOCK_FILE, "features/containers/init/clock.c"):  # the latter sets a guest's clock
            for line, m in s.find(r"\bCLOCK_REALTIME\w*"):
                yield s.path, line, "the wall clock is read in %s only" % WALL_CLOCK_FILE
        for line, m in s.find(r"(?<!PLANTED\()\bvolatile\b(?!\s+sig_atomic_t)"):
            if not re.search(r"(asm|__asm__)\s+$|int shm_map_cb\([^)]*$", s.code[:m.start()]):  # SQLite's xShmMap
                yield s.path, line, "volatile does not order threads: use <stdatomic.h>"


def rule_copy(tree):
    for pattern, owner, exceptions in SINGLE_IMPLEMENTATIONS:
        for s in tree.c:
            if not s.is_test and not s.path.startswith((owner, *exceptions)):
                for line, m in s.find(pattern, s.text):
                    yield s.path, line, "'%s': use %s" % (m.group(0), owner)


def message_searches(s, sentences):
    """Searches for a constant in what is named like a message, and in C for a phrase of one of `sentences`."""
    if s.is_c:
        message = r"(?:\b(?:e|err|error|why|reply|result|report|original|problem)(?:\.|->)text|\w*reason)"
        search = r"\b(?:strstr|strcasestr|strn?cmp)\("
        yield from s.find(search + r"[^,;()]*" + message + r',\s*(?:"[^"]*"|[A-Z_]{4,})', s.text)
        for line, m in s.find(search + r'[^,;]*,\s*"([^"]*[a-z]{2} [a-z]{2}[^"]*)"', s.text):
            if any(m.group(1) in sentence and m.group(1) != sentence for sentence in sentences):
                yield line, m
    elif s.path.endswith(".ts"):
        message = r"(?:\b(?:message|reason|error\.text)|messageOf\(\w+\))"
        yield from s.find(message + r"\.(?:includes|startsWith|endsWith|match|search)\([\'/`][^)]*|/\.test\([\w.]*" + message)
    elif s.path.endswith(".go"):
        yield from s.find(r'strings\.(?:Contains|HasPrefix|HasSuffix)\([\w.]*\.(?:Error\(\)|Text|Reason), "[^"]*"')
    elif s.path.startswith("deploy/ansible/") and s.path.endswith(".py"):
        yield from s.find(r'"[^"\n]*" (?:not )?in (?:\w+\.)?(?:err|error|stderr|msg)\b')


def rule_message(tree):
    """A text can be reworded or truncated, so decisions rest on codes."""
    product = [s for s in tree.sources if not s.is_test]
    sentences = {m.group(1) for s in product if s.is_c for m in re.finditer(r'"((?:\\.|[^"\\\n])*)"', s.text)}
    for s in product:
        for line, m in message_searches(s, sentences):
            if not any(part in m.group(0) for part in MESSAGE_SEARCHES.get(s.path, [[]])[0]):
                yield s.path, line, "'%s': decide by a code or a detail (proto/error.h)" % " ".join(m.group(0).split())


def outside_client(tree, exceptions, search, remedy):
    """What `search` finds outside the client and the exceptions, and each exception that is no longer needed."""
    for s in tree.c:
        if s.is_test or s.path == CALL_FILE:
            continue
        lines = list(search(s))
        if s.path not in exceptions:
            yield from ((s.path, line, remedy) for line in lines)
        elif not lines:
            yield s.path, 1, "no longer needs its exception in %s" % ME


def rule_session(tree):
    def search(s):
        packed = r'\b(?:pack_kv_[ui]64\([^,;]+,|pack_key\([^,;]+,|ARG_U64\()\s*"session"|"session",\s*json_integer'
        return (line for line, _ in s.find(packed, s.text))

    return outside_client(tree, OWN_SESSIONS, search, "packs a session: use ARG_SESSION or ARG_NEW_SESSION")


def rule_response(tree):
    """The error is the element 2 of a response. It is a map or nil, so reading a scalar there is something else."""
    def search(s):
        element = r"(unpack_(?:str|u64|i64|bool|bin|double)\(\s*)?unpack_at\((?:[^(),;]|\([^();]*\))+,\s*2\)"
        yield from (line for line, m in s.find(element) if not m.group(1))
        yield from (line for line, _ in s.find(r'unpack_i64\(\s*unpack_key\([^;]*?"code"\)', s.text))

    return outside_client(tree, OWN_ERROR_READERS, search, "takes a response apart: use call_open()")


def rule_transient(tree):
    def search(s):
        code = r"PROTO_E_(NO_LEADER|UNKNOWN_OUTCOME|TIMED_OUT|UNREACHABLE)\b"
        compared = r"(?:[=!]=|\bcase)\s*%s|%s\s*[=!]=|(?:^|,)\s*%s(?=\s*(?:,|$))" % (code, code, code)
        for expression in re.finditer(r"[^;{}]+", s.code) if "PROTO_E_" in s.code else []:
            found = list(re.finditer(compared, expression.group(0)))
            if len({m.group(m.lastindex) for m in found}) > 1:
                yield s.code.count("\n", 0, expression.start() + found[0].end()) + 1

    return outside_client(tree, OWN_TRANSIENT_SETS, search,
                          "lists transient errors: use call_is_transient(), and state the difference")


def rule_compiler(tree):
    """What the compiler sees better than a pattern does: the flags must be on."""
    flags = next((s for s in tree.sources if s.path == "deploy/cmake/targets.cmake"), None)
    for flag in ("-Wall", "-Wextra", "-Werror", "-Wvla", "-Wshadow", "-Wmissing-prototypes"):
        if flags is None or not re.search(r"(?<![\w-])%s(?![\w-])" % flag, flags.text):
            yield "deploy/cmake/targets.cmake", 1, "%s is not among the flags" % flag


def rule_leftover(tree):
    marks = r"\b(TODO|FIXME)\b" # the words themselves, wherever they stand
    for s in tree.sources:
        if s.path == ME or s.path.endswith(".md"):
            continue
        for line, m in s.find(marks, s.text):
            yield s.path, line, "%s: do it or drop it" % m.group(1)
        if s.is_c:
            for line, m in s.find(r"^\s*#\s*if\s+0\b"):
                yield s.path, line, "dead code under #if 0"


def rule_size(tree):
    for s in tree.c:
        lines = s.text.count("\n")
        if lines > FILE_LINES_MAX and s.path not in LONG_FILES:
            yield s.path, lines, "has %d lines, at most %d: cut it in two or name it with a reason" % (lines, FILE_LINES_MAX)


def rule_machine(tree):
    paths = r"/wo" r"rk/[a-z]|/ho" r"me/[a-z]+/|\.\./sha" r"red\b|ROOT \+ ./\.\./"
    for s in tree.sources:
        for line, m in s.find(paths, s.text):
            yield s.path, line, "'%s...' is a path of one machine" % m.group(0)


def rule_logging(tree):
    spoken = r"(?<![\w.>])(log_(?:line|error|warning|info|debug)|v?printf|puts|perror|syslog)\s*\(|\b(stderr|stdout)\b"
    for s in tree.c:
        if s.folder in LOGGING_FOLDERS or s.path in PRINTING_FILES or s.path == "base/log.h":
            continue
        for line, m in s.find(spoken):
            yield s.path, line, "%s in a library folder: whoever decides logs" % (m.group(1) or m.group(2))


def rule_guard(tree):
    owners = {}
    for s in tree.c:
        if not s.is_header:
            continue
        guard = re.search(r"^#ifndef (KEDGE_\w+_H)\n#define \1\n", s.code, re.MULTILINE)
        if not guard:
            yield s.path, 1, "needs an include guard of the form KEDGE_DIRECTORY_FILE_H"
        elif owners.setdefault(guard[1], s.path) != s.path:
            yield s.path, 1, "has the same include guard as %s" % owners[guard[1]]
        elif not s.code.rstrip().endswith("#endif"):
            yield s.path, 1, "something follows the include guard's #endif"


RULES = [rule_format, rule_layer, rule_levels, rule_library, rule_sentence, rule_alone, rule_measured, rule_length,
         rule_complexity, rule_banned, rule_copy, rule_message, rule_session, rule_response, rule_transient,
         *style_cli.RULES, rule_compiler, rule_leftover, rule_size, rule_machine, rule_logging, rule_guard]

# --- positive controls: a tree that no rule objects to, and single changes of it that one rule must catch ----------

HEAD = "/* SPDX-License-Identifier: Apache-2.0\n * A file of the self-test. */\n"
GOOD = {
    "deploy/cmake/targets.cmake": "add_compile_options(-Wall -Wextra -Werror -Wvla -Wshadow -Wmissing-prototypes)\n",
    "base/base.h": HEAD + "#ifndef KEDGE_BASE_BASE_H\n#define KEDGE_BASE_BASE_H\n\nint base_one(void);\n\n#endif\n",
    "base/one.c": HEAD + "#include \"base/base.h\"\n\nint base_one(void)\n{\n\treturn 1; /* not \"time()\" */\n}\n",
    "store/two.c": HEAD + "#include \"base/base.h\"\n\n#include <sqlite3.h>\n\nint store_two(void)\n{\n"
                          "\treturn base_one();\n}\n",
}


def function(name, body):
    return HEAD + "int %s(int a)\n{\n%s\treturn a;\n}\n" % (name, body)


def header(guard, body):
    return HEAD + "#ifndef %s\n#define %s\n\n%s\n\n#endif\n" % (guard, guard, body)


def planted():
    """(rule, what, {path: text}): each must be caught by its rule, and by no other unless named."""
    yield rule_format, "spaces for tabs", {"base/x.c": function("base_x", "    a  =  1;\n")}
    yield rule_layer, "a forbidden folder", {"agent/scheduler/x.c": HEAD + "#include \"store/store.h\"\n"}
    yield rule_layer, "another folder's private header", {"net/x.c": HEAD + "#include \"base/clock.h\"\n"}
    yield rule_layer, "a header without its folder", {"net/x.c": HEAD + "#include \"clock.h\"\n"}
    yield rule_layer, "a folder that is in no layer", {"features/misc/x.c": function("misc_x", "")}
    yield rule_layer, "a new top-level directory", {"misc/x.sh": "true\n"}
    yield rule_levels, "old levels in a feature", {"features/web/x.c": HEAD + '#include "store/levels.h"\n'}
    yield rule_levels, "old levels in the public header", {"store/store.h": HEAD + '#include "store/levels.h"\n'}
    yield rule_library, "raft outside consensus", {"agent/x.c": HEAD + "#include <raft.h>\n"}
    yield rule_library, "mbedTLS without its lock", {"net/x.c": function("net_x", "\ta = mbedtls_pk_sign(a);\n")}
    yield rule_library, "libuv in a pure folder", {"agent/scheduler/x.c": HEAD + "#include <uv.h>\n"}
    yield rule_library, "a raft type in the public header", {
        "consensus/consensus.h": header("KEDGE_CONSENSUS_CONSENSUS_H", "#include <raft.h>")}
    yield rule_sentence, "no licence line", {"base/x.c": "/* A file. */\nint base_x;\n"}
    yield rule_sentence, "no sentence", {"base/x.c": "/* SPDX-License-Identifier: Apache-2.0 */\nint base_x;\n"}
    yield rule_alone, "a header that needs another", {"base/x.h": header("KEDGE_BASE_X_H", "size_t base_x(void);")}
    yield rule_length, "a long function", {"base/x.c": function("base_x", "\ta++;\n" * 101)}
    yield rule_length, "too many longish functions", {
        "base/x.c": HEAD + "\n".join("int base_%d(int a)\n{\n%s\treturn a;\n}\n" % (i, "\ta++;\n" * (80 if i < 3 else 0))
                                     for i in range(100))}
    yield rule_complexity, "a branchy function", {"base/x.c": function("base_x", "\tif (a)\n\t\ta--;\n" * 15)}
    yield rule_complexity, "the same in C23", {"base/x.c": HEAD + (
        "enum x : uint32_t { X };\n[[nodiscard]] int base_y(int);\n[[nodiscard]] int base_x(int a, void *)\n{\n"
        "\ta = 1'000;\n%s\treturn a;\n}\n" % ("\tif (a)\n\t\ta--;\n" * 15))}
    yield rule_measured, "a brace in a macro", {"base/x.c": function("base_x", "\tBEGIN\n\t}\n")}
    for call in ("sprintf(s, f)", "strcpy(s, f)", "strcat(s, f)", "strtok(s, f)", "atoi(s)", "alloca(8)", "rand()",
                 "time(NULL)", "gettimeofday(s, f)"):
        yield rule_banned, call, {"base/x.c": function("base_x", "\ta = %s;\n" % call)}
    yield rule_banned, "the wall clock", {"base/x.c": function("base_x", "\ta = CLOCK_REALTIME;\n")}
    yield rule_banned, "volatile", {"base/x.c": HEAD + "static volatile int stop;\n"}
    yield rule_banned, "a banned call in a test", {"tests/x.c": function("test_x", "\ta = atoi(s);\n")}
    for copy in ("fork()", '"/proc/self/exe"', "setuid(1)", "0x100000001B3", "strptime(s)", "2 * p->backoff", "curl_easy_init()"):
        yield rule_copy, copy, {"net/x.c": function("net_x", "\ta = %s;\n" % copy)}
    for search in ('strstr(e->text, "busy")', "strncmp(vm->reason, PREFIX, 4)",
                   'strstr(line, "the package") && puts("install the package")'):
        yield rule_message, search, {"net/x.c": function("net_x", "\ta = %s;\n" % search)}
    yield rule_message, "in the UI", {"features/web/x.ts": "const x = /not found/.test(error.message);\n"}
    yield rule_message, "a reason in the UI", {"features/web/x.ts": "const x = vm.reason.startsWith('the ');\n"}
    yield rule_message, "in Go", {"deploy/x.go": 'var x = strings.Contains(err.Error(), "not found")\n'}
    yield rule_message, "in Ansible", {"deploy/ansible/x.py": 'x = "not found" in err\n'}
    for rule, code in ((rule_session, 'pack_kv_u64(&p, "session", 1)'), (rule_session, 'ARG_U64("session", 1)'),
                       (rule_session, 'pack_key(p, "session")'),
                       (rule_response, "unpack_is_nil(unpack_at(u.root, 2))"), (rule_response, "unpack_at(root(u), 2)"),
                       (rule_response, 'unpack_i64(unpack_key(error, "code"), &code)'),
                       (rule_transient, "a == PROTO_E_NO_LEADER ||\n a == PROTO_E_TIMED_OUT"),
                       (rule_transient, "PROTO_E_UNREACHABLE != a && a != PROTO_E_UNKNOWN_OUTCOME"),
                       (rule_transient, "(int[]){PROTO_E_NO_LEADER, PROTO_E_UNREACHABLE}"),
                       (rule_transient, "0; switch (a) { case PROTO_E_NO_LEADER: case PROTO_E_TIMED_OUT: a++; }")):
        yield rule, code, {"cli/x.c": function("cli_x", "\ta = %s;\n" % code)}
    yield rule_session, "an exception that is not needed", {"features/web/rest.c": function("rest_x", "")}
    yield from style_cli.planted(function)
    yield rule_compiler, "no -Wvla", {"deploy/cmake/targets.cmake": "add_compile_options(-Wall -Wextra -Werror -Wshadow)\n"}
    yield rule_leftover, "a note to oneself", {"base/x.c": HEAD + "/* TODO: all of it */\n"}
    yield rule_leftover, "a note in a script", {"deploy/x.sh": "# FIXME\n"}
    yield rule_leftover, "dead code", {"base/x.c": HEAD + "#if 0\nint base_x;\n#endif\n"}
    yield rule_size, "a long file", {"base/x.c": HEAD + "\n".join("extern int base_%d;" % i for i in range(620)) + "\n"}
    yield rule_machine, "a path", {"docs/x.md": "see /wo" "rk/shared/file\n"}
    yield rule_machine, "a directory beside the repository", {"tests/x.py": "SAMPLES = '../sha" "red/ovf'\n"}
    yield rule_logging, "a library that logs", {"net/x.c": function("net_x", "\tlog_info(\"hello\");\n")}
    yield rule_logging, "a library that prints", {"net/x.c": function("net_x", "\tfprintf(stderr, \"hello\");\n")}
    yield rule_guard, "another guard", {"base/x.h": header("X_H", "int base_x(void);")}
    yield rule_guard, "a guard used twice", {"base/x.h": header("KEDGE_BASE_BASE_H", "int base_x(void);")}
    yield rule_guard, "no guard", {"base/x.h": HEAD + "int base_x(void);\n"}


def violations(rule, root, files):
    for path, text in files.items():
        full = os.path.join(root, path)
        os.makedirs(os.path.dirname(full), exist_ok=True)
        with open(full, "w", encoding="utf-8") as f:
            f.write(text)
    shutil.copy(os.path.join(repository(), ".clang-format"), root)
    return list(rule(Tree(root, files)))


def self_test():
    """Returns the number of controls that held and that did not."""
    passed = failed = 0
    for rule in RULES:
        with tempfile.TemporaryDirectory(prefix="kedge-style-") as root:
            found = violations(rule, root, GOOD)
        if found:
            print("self-test: %s objects to the good tree: %s" % (rule_name(rule), found[0]))
            failed += 1
    controlled = set()
    for rule, what, files in planted():
        controlled.add(rule)
        with tempfile.TemporaryDirectory(prefix="kedge-style-") as root:
            found = violations(rule, root, {**GOOD, **files})
        if any(path in files or path == "." for path, _, _ in found):
            passed += 1
        else:
            print("self-test: %s did not catch: %s" % (rule_name(rule), what))
            failed += 1
    for layers in ({"a": ["b"], "b": []}, {"a": [], "b": ["a", "c"], "c": ["b"]}, {"a": ["a"]}):
        if not list(circles(layers)):
            print("self-test: a circle of folders was not caught: %s" % layers)
            failed += 1
    for rule in set(RULES) - controlled:
        print("self-test: %s has no control" % rule_name(rule))
        failed += 1
    return passed, failed


# --- the tree ------------------------------------------------------------------------------------------------------

def repository():
    return os.path.dirname(os.path.dirname(os.path.abspath(__file__)))


def tracked(root):
    done = subprocess.run(["git", "ls-files", "-z"], cwd=root, capture_output=True, text=True, check=True)
    paths = [p for p in done.stdout.split("\0") if p.endswith(TEXT_SUFFIXES)]
    return [p for p in paths if os.path.isfile(os.path.join(root, p))]


def rule_name(rule):
    return rule.__name__.replace("rule_", "")


def missing_tools():
    for tool in (CLANG_FORMAT, "pmccabe", "gcc", "pkg-config", "git"):
        if shutil.which(tool) is None:
            yield tool


def check_tree(root):
    tree = Tree(root, tracked(root))
    if not tree.c:
        print("style: no C file is tracked here")
        return 0, 1
    passed = failed = 0
    for rule in RULES:
        found = list(rule(tree))
        for path, line, what in found:
            print("%s:%d: %s [%s]" % (path, line, what, rule_name(rule)))
        passed, failed = (passed, failed + 1) if found else (passed + 1, failed)
    return passed, failed


def main():
    missing = list(missing_tools())
    if missing:
        print("style: missing: %s (run deploy/install-deps.sh)" % " ".join(missing))
        return 2
    passed, failed = self_test()
    if "--self-test" not in sys.argv[1:]:
        more = check_tree(repository())
        passed, failed = passed + more[0], failed + more[1]
    print("style: %d passed, %d failed" % (passed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
