# SPDX-License-Identifier: Apache-2.0
"""The steps of each kind of test run."""
import concurrent.futures
import glob
import os
import subprocess
import sys

import cache
import first_release
import machines
from step import Step

PACKAGE = "package"  # stands in for a preset
FIRST = 1000  # the weight of steps that others wait for
LATE_SETUP = {"nice": 10}  # for results that are not needed at once
FILLER = {"lane": "cpu", "nice": 15}  # nothing waits for these


def python(name, *argv, **options):
    return Step(name, [sys.executable, *argv], **options)


def setup(name, *argv, lane="build", weight=FIRST, **options):
    """Not isolated: it may download packages."""
    return Step(name, list(argv), lane=lane, kind="setup", isolated=False, weight=weight, timeout_s=3600, **options)


def build(name, preset, **options):
    """The package is built as users build it, and the test programs are then added to its build directory."""
    if preset == PACKAGE:
        return setup(name, "sh", "-c", 'deploy/package.sh --werror --build-dir "$0" && cmake --build "$0"',
                     "build/" + PACKAGE, **options)
    return setup(name, "sh", "-c", 'cmake --preset "$0" && cmake --build --preset "$0"', preset, **options)


def basics(preset):
    return [build("build", preset, weight=FIRST + 2),
            setup("guest", "deploy/guest/build.sh", "build/guest", lane="disk", weight=FIRST + 2),
            setup("test-guest", "tests/guest/build.sh", "build/guest", "build/test-guest", needs=("guest",),
                  weight=FIRST + 1),
            setup("container-kernel", "sh", "-c",
                  "XDG_CACHE_HOME=$PWD/build/cache cli/container/kedge-container.sh kernel",
                  lane="disk", needs=("guest",))]


def unit(preset, built_by):
    return Step("unit", ["tests/runner/unit.sh", "build/" + preset], needs=(built_by, "guest"), weight=FIRST,
                timeout_s=2700)


def static_checks():
    return [python("count", "tests/count.py", "--self-test"),
            python("runner", "tests/runner/selftest.py"),
            python("style", "tests/style.py", timeout_s=3600, **FILLER),
            python("symbols", "tests/symbols.py", needs=("build",)),
            python("lint", "tests/lint.py", needs=("build",), timeout_s=3600, **FILLER)]


def simulation(name, preset, *args, timeout_s=3600):
    program = {"volume": "kedge-volume-sim", "voters": "kedge-voters-sim"}.get(name.split("-")[0], "kedge-sim")
    return Step(name, ["build/%s/%s" % (preset, program), *map(str, args)], needs=("build",), timeout_s=timeout_s,
                **FILLER)


def simulations(preset, seeds, volume_seeds, **options):
    """Seed counts rather than time limits, so that load does not reduce the coverage."""
    return [simulation("planted", preset, "--planted", "tests/sim/planted.seeds"),
            simulation("volume-planted", preset, "--planted", "tests/volume_sim/planted.seeds"),
            simulation("simulation", preset, "--seeds", seeds, **options),
            simulation("migration-simulation", preset, "--seed", 1000000, "--seeds", max(seeds // 4, 4), **options),
            simulation("witness-simulation", preset, "--seed", 2000000, "--seeds", max(seeds // 2, 8), **options),
            simulation("slow-sync-simulation", preset, "--seed", 3000000, "--seeds", seeds, **options),
            simulation("service-simulation", preset, "--seed", 4000000, "--seeds", max(seeds // 6, 2), **options),
            simulation("voters-simulation", preset, "--seeds", max(seeds // 6, 2), **options),
            simulation("wan-simulation", preset, "--wan", "--seeds", max(seeds // 50, 3), **options),
            simulation("volume-simulation", preset, "--seeds", volume_seeds, **options)]


def list_classes(path):
    return subprocess.run([sys.executable, path, "--list"], capture_output=True, text=True, check=False)


def classes(pattern, default_lane, timeout_s=2700):
    """One step per test class. harness.list_classes() describes what a class can ask for."""
    group = "cluster" if pattern.startswith("tests/features/") else pattern.split("/")[1]
    steps, guest = [], "test-guest" if group == "cluster" else "guest"
    paths = sorted(glob.glob(pattern))
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        listings = list(pool.map(list_classes, paths))
    for path, listed in zip(paths, listings):
        prefix = "%s-%s" % (group, os.path.basename(path)[:-3].removeprefix("test_"))
        if listed.returncode != 0 or not listed.stdout:
            steps.append(python(prefix, path, "--list"))  # fails, with the reason in its log
            continue
        for name, lane, *needs in map(str.split, listed.stdout.splitlines()):
            lane = default_lane if lane == "-" else lane
            # Disk steps start first: they run one at a time, so the run would end with them.
            steps.append(python("%s.%s" % (prefix, name), path, "__main__.%s." % name, lane=lane,
                                weight=int(lane == "disk"), needs=("build", guest, *needs), timeout_s=timeout_s))
    return steps


def release(commit):
    return setup("release-" + commit[:7], sys.executable, "tests/cluster/first_release.py", commit, **LATE_SETUP)


def functional(**options):
    return [*basics(PACKAGE), build("build-asan", "unit", **LATE_SETUP), unit("unit", "build-asan"), *static_checks(),
            *map(release, first_release.RELEASES),
            # These measure memory, which the sanitizers distort.
            Step("unit-memory", ["tests/runner/unit.sh", "build/package", "-R", "guard_process|volume_pages"],
                 needs=("build",)),
            setup("debian-image", "deploy/debian-image.sh", "--release", "trixie", "--out", cache.DEBIAN_IMAGE,
                  lane="disk"),
            setup("uefi-guest", sys.executable, "tests/cluster/uefi_guest.py", lane="disk"),
            setup("etcd", "sh", "-c", '"$0" bench/lib/etcd.py || echo "its benchmarks will be skipped"', sys.executable,
                  lane="disk"),
            setup("vcsim", "tests/cluster/vcsim/build.sh", lane="disk"),
            setup("terraform-provider", "deploy/terraform/build.sh", "--kedge", "build/package/kedge", "--mirror",
                  "build/terraform", needs=("build",), **LATE_SETUP),
            *classes("tests/cluster/harness_selftest.py", "cluster"),
            *classes("tests/cluster/test_*.py", "cluster", **options),
            *classes("tests/features/*/test_*.py", "cluster", **options),
            *classes("tests/volume/test_*.py", "disk", **options),
            setup("servers", "tests/install-servers.sh", lane="disk"),
            *classes("tests/repository/test_*.py", "disk", **options)]


def on_host(name, *argv, timeout_s=3600, lane="alone", needs=("build", "guest"), **options):
    """Needs the package mirror or the host's cgroups, and creates its own namespaces."""
    return Step(name, list(argv), lane=lane, needs=needs, isolated=False, timeout_s=timeout_s, **options)


def default():
    return [*functional(), *simulations(PACKAGE, 48, 600),
            setup("packages", "tests/install.py", "--short", "--prepare", lane="disk", needs=("build",)),
            on_host("systemd", "tests/install.py", "--short", "--prepared", timeout_s=2400,
                    needs=("packages", "guest", "container-kernel"))]


def quick():
    joins = classes("tests/cluster/test_join.py", "cluster")
    for step in joins:  # they boot no guest, so the test kernel is not worth compiling
        step.needs, step.env = ("build", "guest"), {"KEDGE_TEST_DEMO_GUEST": "1"}
    return [*basics(PACKAGE), unit(PACKAGE, "build"), *static_checks(), *simulations(PACKAGE, 32, 500), *joins]


def long():
    quickstart = 'q="deploy/quickstart.sh --dir /tmp/kt-$KEDGE_TEST_RUN-quickstart"; $q && $q && $q --stop'
    steps = [*functional(timeout_s=5400), *simulations(PACKAGE, 2000, 5000, timeout_s=14400),
             simulation("simulation-disks", PACKAGE, "--seed", 4, "--step", 4, "--seeds", 2000, timeout_s=14400),
             *classes("tests/cluster/day.py", "cluster", timeout_s=5400),
             *classes("tests/cluster/ansible_module.py", "cluster"),
             setup("guestfs", "tests/features/backup/guestfs_kernel.sh", "build/guestfs-kernel", lane="disk"),
             *classes("tests/features/backup/long_*.py", "cluster"),
             *classes("tests/features/sleep/long_*.py", "cluster"),
             *classes("tests/features/isolation/long_*.py", "cluster"),
             release(first_release.LEVEL_12),
             *classes("tests/cluster/upgrade_level_12.py", "cluster"),
             setup("kubernetes-image", "tests/kubernetes/image.sh", cache.DEBIAN_IMAGE, "build/kubernetes", lane="disk",
                   needs=("debian-image",)),
             *classes("tests/cluster/kubernetes_cluster.py", "cluster", timeout_s=7200),
             setup("service-images", "tests/cluster/service_images.sh", "build/service-images", lane="disk"),
             *classes("tests/cluster/running_services.py", "cluster"),
             setup("arm64-packages", "deploy/package-arm64.sh", lane="disk"),
             *classes("tests/arm64/emulated.py", "cluster"),
             on_host("imported-debian", sys.executable, "tests/cluster/imported_debian.py",
                     needs=("build", "guest", "debian-image")),
             on_host("upgraded-debian", sys.executable, "tests/features/backup/upgraded_debian.py"),
             on_host("dashboard", sys.executable, "tests/dashboard.py"),
             on_host("package", "tests/package.py"),
             on_host("kernel", sys.executable, "tests/kernel.py"),
             on_host("disk-devices", sys.executable, "tests/features/disks/emulated_disks.py"),
             on_host("host-image", sys.executable, "tests/features/os/emulated_image.py",
                     needs=("build",), timeout_s=14400),
             on_host("watchdog", sys.executable, "tests/watchdog.py"),
             on_host("kvm", "tests/kvm.py"),
             on_host("systemd", "tests/install.py"),
             on_host("systemd-witness", "tests/install_witness.py"),
             on_host("systemd-response", "tests/install_response.py"),
             on_host("systemd-updates", "tests/install_updates.py"),
             on_host("ansible", sys.executable, "tests/playbook.py"),
             on_host("readme", "tests/readme.py", needs=(), timeout_s=14400),
             on_host("quickstart", "sh", "-c", quickstart, kind="check")]
    if machines.own_release() != "trixie":
        steps.append(on_host("systemd-trixie", "tests/install.py", "--release", "trixie"))
    return steps + [on_host("bench-" + os.path.basename(path)[:-3], sys.executable, path,
                            *([] if path == "bench/many.py" else ["--runs", "20"]),
                            kind="check", timeout_s=7200)
                    for path in sorted(glob.glob("bench/*.py")) if path != "bench/all.py"]


def sanitizer(preset):
    return [*basics(preset), unit(preset, "build"), *simulations(preset, 64, 1000)]


def coverage():
    reset = setup("reset", "find", "build/coverage", "-name", "*.gcda", "-delete", needs=("build",))
    measured = [unit("coverage", "build"), *simulations("coverage", 8, 100)]
    for step in measured:
        step.needs += ("reset",)
    return [*basics("coverage"), reset, *measured,
            python("coverage", "tests/coverage.py", "build/coverage", kind="check",
                   needs=tuple(step.name for step in measured))]


def fuzz(seconds):
    names = [os.path.basename(path)[len("fuzz_"):-2] for path in sorted(glob.glob("tests/fuzz/fuzz_*.c"))]
    return [build("build", "fuzz")] + [Step("fuzz-" + name, ["tests/runner/fuzz.sh", name, str(seconds)], kind="check",
                                            needs=("build",), timeout_s=seconds + 300, **FILLER) for name in names]
