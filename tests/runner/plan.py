# SPDX-License-Identifier: Apache-2.0
"""Every step that exists, and the steps of each mode."""
import fnmatch
import glob
import os
import pathlib
import sys

import cache
import discovery
import previous_release
from step import Step

PACKAGE = "package"  # stands in for a preset
FIRST = 1000  # the weight of steps that others wait for
FILLER = {"lane": "cpu", "nice": 15}  # nothing waits for these
FUZZ_S = 10
DEFAULT = set(pathlib.Path(__file__).with_name("default.txt").read_text("utf-8").split())  # the run without arguments
RELEASE = [line for line in pathlib.Path(__file__).with_name("release.txt").read_text("utf-8").splitlines()
           if line and not line.startswith("#")]
RELEASE_LIFE_OPERATIONS = "150"
# Each can take from ten minutes to an hour, so a part of its name does not select it.
LONGEST = {"cluster-docs.Tutorial+long", "cluster-kubernetes_cluster.Package", "cluster-kubernetes_cluster.Kubernetes",
           "cluster-sick_parts.HeavyLoad", "cluster-sick_parts.Rounds",
           "cluster-uefi.Windows", "debian13", "disks-storage_faults.Campaign+long", "kvm", "models+long",
           "os-host-image", "patching-patch_debian.Debian", "readme", "release-products",
           "systemd+long", "systemd-trixie", "unit-tsan"}
# The long forms that have further cases. The others only add rounds, and are left to --long.
REGULAR_LONG_FORMS = {"cluster-docs.Tutorial+long", "systemd+long", "web-tasks.Tasks+long"}
# The steps that are not due on a smaller machine: the cores that each needs, and why.
MORE_CORES = {"cluster-kubernetes_cluster.Kubernetes":
              (4, "it emulates four vCPUs, and on fewer cores the API server fails its probes")}
UNMEASURED_LONGEST_S = 1800
# They repeat the same code on large or many inputs, so CI runs them only without sanitizers.
LONG_UNITS = ("^unit_(engine_damage|interruptions|log_integrity|node_rollback|node_volume|placement_properties"
              "|storage_convert|store_generated|store_level|store_work)$")
# The soak tests' own defaults apply only to --long.
SHORT_SOAKS = {"KEDGE_DAY_S": "300", "KEDGE_TEST_SOAK_S": "300", "KEDGE_TEST_WAN_MINUTES": "5",
               "KEDGE_SITE_MINUTES": "5", "KEDGE_TEST_MOVES": "60"}


def is_in_release(step):
    """A pattern does not select the long form of a class."""
    return "+" not in step.name and any(fnmatch.fnmatchcase(step.name, pattern) for pattern in RELEASE)


def is_regular(step):
    """Whether @step must pass in every release. A single case of default.txt runs as a part of its class, and a slow
    class as a part of its regular long form."""
    if step.name.endswith(discovery.LONG_SUFFIX):
        return step.name in REGULAR_LONG_FORMS
    return ".test_" not in step.name and not (step.slow and step.name + discovery.LONG_SUFFIX in REGULAR_LONG_FORMS)


def python(name, script, *argv, **options):
    return Step(name, [sys.executable, script, *argv], source=script, **options)


def setup(name, *argv, lane="fetch", weight=FIRST, cold_s=60, **options):
    """Not isolated: it may download packages. @cold_s is roughly its time on one core, with empty caches."""
    return Step(name, list(argv), lane=lane, kind="setup", isolated=False, weight=weight, timeout_s=3600,
                wall_s=cold_s, cpu_s=cold_s, **options)


def build(name, preset, *targets, weight=FIRST, cold_s=660):
    """The package is built as users build it, and the test programs are then added to its build directory."""
    first = 'deploy/package.sh --werror --build-dir "build/$0"' if preset == PACKAGE else 'cmake --preset "$0"'
    if preset == "release":  # the quickstart's build is reused, with its compiler
        first = "{ [ -e build/release/build.ninja ] || %s; }" % first
    return setup(name, "sh", "-c", first + ' && cmake --build "build/$0" --target "$@"', preset, *(targets or ["all"]),
                 lane="build", weight=weight, cold_s=cold_s)


def basics(preset):
    return [build("build", preset, weight=FIRST + 2),
            setup("guest", "sh", "-ec", "deploy/guest/build.sh build/guest; tests/guest/bios/build.sh build/bios-guest",
                  weight=FIRST + 2)]


def fixtures():
    return [setup("test-guest", "tests/guest/build.sh", "build/guest", "build/test-guest", needs=("guest",),
                  lane="build", cold_s=730),
            setup(previous_release.STEP, sys.executable, "tests/cluster/previous_release.py", lane="build", cold_s=300),
            setup("terraform-provider", "sh", "-c",  # 69: no Go, so the tests are skipped
                  "deploy/terraform/build.sh --kedge build/package/kedge --mirror build/terraform || [ $? = 69 ]",
                  needs=("build",), lane="build"),
            setup("container-kernel", "sh", "-c",
                  "XDG_CACHE_HOME=$PWD/build/cache features/containers/kedge-container.sh kernel", needs=("guest",)),
            setup("debian-image", "deploy/debian-image.sh", "--release", "trixie", "--out", cache.DEBIAN_IMAGE,
                  cold_s=240),
            setup("uefi-guest", sys.executable, "tests/cluster/vms/uefi_guest.py"),
            setup("etcd", sys.executable, "bench/lib/etcd.py", is_optional=True),
            setup("vcsim", "tests/cluster/vcsim/build.sh", is_optional=True),
            setup("keycloak", sys.executable, "tests/cluster/servers/keycloak.py", is_optional=True, cold_s=120),
            setup("servers", "tests/install-servers.sh", is_optional=True),
            *(setup("mbedtls-" + version, "tests/cluster/nodes/other_mbedtls.sh", version, lane="build",
                    is_optional=True, cold_s=300)
              for version in ("3.6.3.1", "4.1.0")),
            setup("guestfs", "tests/features/backup/guestfs_kernel.sh", "build/guestfs-kernel"),
            # Without Go, these exit with 69, and their tests are skipped.
            setup("kubernetes-driver", "sh", "-c", "features/kubernetes/build.sh || [ $? = 69 ]", lane="build"),
            setup("csi-sanity", "sh", "-c", "deploy/go/go.sh -C tests/kubernetes/sanity test -c -vet=off "
                  '-o "$PWD/build/kubernetes/csi-sanity" || [ $? = 69 ]', lane="build"),
            setup("kubernetes-programs", "tests/kubernetes/programs.sh", "build/kubernetes", is_optional=True),
            setup("kubernetes-worker", "tests/kubernetes/worker.sh", "build/kubernetes", needs=("kubernetes-programs",),
                  is_optional=True),
            setup("kubernetes-image", "tests/kubernetes/image.sh", cache.DEBIAN_IMAGE, "build/kubernetes",
                  needs=("debian-image", "kubernetes-programs"), cold_s=180),
            setup("service-images", "tests/cluster/servers/service_images.sh", "build/service-images", cold_s=240),
            setup("arm64-packages", "deploy/package-arm64.sh", lane="build", cold_s=400),
            setup("packages", "tests/install.py", "--short", "--prepare", needs=("build",))]


def unit(name, preset, built_by="build", selection=(), **options):
    return Step(name, ["tests/runner/unit.sh", "build/" + preset, *selection], needs=(built_by, "guest"), weight=FIRST,
                timeout_s=2700, **options)


def static_checks():
    return [python("count", "tests/count.py", "--self-test"),
            python("runner", "tests/runner/selftest.py", "__main__.Runner.", "__main__.Selection."),
            python("runner-due", "tests/runner/selftest_due.py"),
            python("runner-ci", "tests/runner/selftest.py", "__main__.Ci.", needs=("build",)),
            python("style", "tests/style.py", timeout_s=3600, **FILLER),
            python("symbols", "tests/symbols.py", needs=("build",)),
            python("lint", "tests/lint.py", needs=("build",), timeout_s=3600, weight=1, **FILLER),
            python("lint-go", "tests/lint.py", "--slow", timeout_s=3600, slow=True, isolated=False, **FILLER)]


def simulation(name, preset, *args, built_by="build", timeout_s=3600, slow=False):
    program = {"volume": "kedge-volume-sim", "voters": "kedge-voters-sim"}.get(name.split("-")[0], "kedge-sim")
    return Step(name, ["build/%s/%s" % (preset, program), *map(str, args)], needs=(built_by,), timeout_s=timeout_s,
                slow=slow, **FILLER)


def injected_bugs(preset):
    return [simulation("planted", preset, "--planted", "tests/sim/planted.seeds", slow=True),
            simulation("end-states", preset, "--end-states", "docs/guides/recovery.md"),
            simulation("volume-planted", preset, "--planted", "tests/volume_sim/planted.seeds")]


def simulations(preset, seeds, volume_seeds, suffix="", offset=0, **options):
    """Seed counts rather than time limits, so that load does not reduce the coverage."""
    kinds = [("simulation", 1, seeds),
             ("migration-simulation", 1000000, max(seeds // 4, 2)),
             ("witness-simulation", 2000000, max(seeds // 2, 2)),
             ("slow-sync-simulation", 3000000, seeds),
             ("service-simulation", 4000000, max(seeds // 6, 1)),
             ("prepared-simulation", 5000000, max(seeds // 4, 2)),
             ("broken-simulation", 6000000, max(seeds // 4, 2)),
             ("departure-simulation", 7000000, max(seeds // 8, 2)),
             ("outage-simulation", 8000000, max(seeds // 16, 2)),
             ("sick-simulation", 9000000, max(seeds // 32, 2)),
             ("claim-simulation", 10000000, max(seeds // 64, 2)),
             ("sequence-simulation", 11000000, max(seeds // 2, 2)),
             ("voters-simulation", 1, max(seeds // 6, 1)),
             ("volume-simulation", 1, volume_seeds)]
    if seeds >= 32:
        kinds.append(("wan-simulation", 1, max(seeds // 50, 3), "--wan"))
    return [simulation(name + suffix, preset, *more, "--seed", first + offset, "--seeds", count, **options)
            for name, first, count, *more in kinds]


def on_host(name, script, *argv, timeout_s=3600, needs=("build", "guest"), slow=True, lane="alone", **options):
    """Needs the package mirror or the host's cgroups, and creates its own namespaces."""
    return Step(name, [sys.executable] * script.endswith(".py") + [script, *argv], lane=lane, needs=needs,
                isolated=False, timeout_s=timeout_s, source=script, slow=slow, **options)


def installations():
    containers = ("guest", "container-kernel")
    return [on_host("systemd", "tests/install.py", "--short", "--prepared", needs=("packages", "guest"), slow=False),
            on_host("systemd-features", "tests/install.py", "--short", "--features", "--prepared",
                    needs=("packages", *containers)),
            on_host("systemd" + discovery.LONG_SUFFIX, "tests/install.py", needs=("build", *containers)),
            on_host("systemd-trixie", "tests/install.py", "--release", "trixie", needs=("build", *containers)),
            on_host("systemd-witness", "tests/installed/install_witness.py"),
            on_host("systemd-response", "tests/installed/install_response.py"),
            on_host("systemd-browser", "tests/installed/install_browser.py", needs=("build",)),
            on_host("systemd-updates", "tests/installed/install_updates.py"),
            on_host("systemd-upgrade", "tests/installed/install_upgrade.py",
                    needs=("build", "guest", previous_release.STEP)),
            on_host("imported-debian", "tests/cluster/imports/imported_debian.py",
                    needs=("build", "guest", "debian-image")),
            on_host("bench-service", "bench/service.py", "--rounds", "1", needs=("build", "guest", "debian-image"),
                    kind="check"),
            on_host("backup-upgraded-debian", "tests/features/backup/upgraded_debian.py"),
            python("metrics-dashboard", "tests/dashboard.py", needs=("servers",), slow=True),
            on_host("package", "tests/package.py"),
            on_host("kernel", "tests/kernel.py"),
            on_host("disks-disk-devices", "tests/features/disks/emulated_disks.py"),
            on_host("hosts-used-disks", "tests/features/hosts/emulated_used_disks.py"),
            on_host("os-host-image", "tests/features/os/emulated_image.py", needs=("build",), timeout_s=14400,
                    lane="emulator"),
            on_host("os-debian-kernel", "tests/features/os/emulated_bridge.py"),
            on_host("watchdog", "tests/watchdog.py"),
            on_host("kvm", "tests/kvm.py", timeout_s=7200, needs=("build", "guest", "debian-image"), lane="emulator"),
            on_host("ansible", "tests/playbook.py"),
            on_host("ansible-lint", "tests/collection.py", needs=()),
            on_host("release-products", "tests/release.py", needs=(), timeout_s=14400),
            on_host("readme", "tests/readme.py", needs=(), timeout_s=14400),
            on_host("debian13", "tests/debian13.sh", needs=(), timeout_s=14400, kind="check"),
            on_host("quickstart", "tests/quickstart.py", needs=("container-kernel",), kind="check")]


def fuzzers(seconds, seed=0):
    """With the seed 0, libFuzzer chooses one."""
    names = [os.path.basename(path)[len("fuzz_"):-2] for path in sorted(glob.glob("tests/fuzz/fuzz_*.c"))]
    return [build("build-fuzz", "fuzz", *("fuzz_" + name for name in names)),
            *(Step("fuzz-" + name, ["tests/runner/fuzz.sh", name, str(seconds), str(seed)], kind="check", lane="cpu",
                   needs=("build-fuzz",), timeout_s=seconds + 300, slow=True)
              for name in names)]


def models():
    return [Step("models", ["tests/models/run.sh"], timeout_s=3600, slow=True, **FILLER),
            Step("models" + discovery.LONG_SUFFIX, ["tests/models/run.sh", "--long"], timeout_s=14400, slow=True,
                 **FILLER)]


def functional(preset, single_cases=()):
    scripts = installations()
    return [*basics(preset), *fixtures(), *static_checks(), unit("unit", preset),
            build("build-asan", "unit"), unit("unit-asan", "unit", "build-asan", ("-E", LONG_UNITS)),
            unit("unit-asan-long", "unit", "build-asan", ("-R", LONG_UNITS), slow=True),
            *injected_bugs(preset), *scripts,
            *discovery.steps(single_cases, but={step.source for step in scripts})]


def everything(preset, seed):
    offset = seed * 2048 % 900000  # each kind of history has a million seeds
    steps = [*functional(preset, DEFAULT),
             *simulations(preset, 8, 100, "-short"),
             *simulations(preset, 48, 600, offset=offset, slow=True),
             simulation("simulation-disks", preset, "--seed", 1024 + offset, "--step", 4, "--seeds", 32, slow=True),
             build("build-asan-sim", "asan", "kedge-sim", "kedge-voters-sim", "kedge-volume-sim", cold_s=300),
             *simulations("asan", 4, 50, "-asan", offset, built_by="build-asan-sim", slow=True),
             build("build-tsan", "tsan"), unit("unit-tsan", "tsan", "build-tsan", slow=True),
             *fuzzers(FUZZ_S, seed), *models()]
    if preset != PACKAGE:
        steps[0].name = "build-" + preset
    soaks = {name: os.environ.get(name, value) for name, value in SHORT_SOAKS.items()}
    for step in steps:
        step.needs = tuple(steps[0].name if name == "build" else name for name in step.needs)
        step.env = {**step.env, **({} if step.name in DEFAULT else soaks), "KEDGE_TEST_SEED": str(seed)}
        if not step.slow and "test-guest" in step.needs:  # a few boots are cheaper than compiling a kernel
            step.needs = tuple(name for name in step.needs if name != "test-guest")
            step.env["KEDGE_TEST_DEMO_GUEST"] = "1"
        if step.name in LONGEST:
            step.timeout_s, step.wall_s, step.cpu_s = 14400, UNMEASURED_LONGEST_S, UNMEASURED_LONGEST_S
    return steps


def quick():
    return [*basics(PACKAGE), unit("unit", PACKAGE), *static_checks(), *injected_bugs(PACKAGE),
            *simulations(PACKAGE, 32, 500),
            *(step for step in discovery.steps_in("tests/cluster/nodes/test_join.py", "cluster") if not step.slow)]


def long(seed):
    steps = [*functional(PACKAGE), *models()]
    names = {step.name for step in steps}
    for step in steps:
        step.timeout_s, step.env = max(step.timeout_s, 7200), {"KEDGE_TEST_LONG": "1", "KEDGE_TEST_SEED": str(seed)}
    return [*(step for step in steps if step.name + discovery.LONG_SUFFIX not in names),
            *simulations(PACKAGE, 2000, 5000, timeout_s=14400),
            simulation("simulation-disks", PACKAGE, "--seed", 4, "--step", 4, "--seeds", 2000, timeout_s=14400),
            *(on_host("bench-" + os.path.basename(path)[:-3], path, *["--runs", "20"] * (path != "bench/many.py"),
                      kind="check", timeout_s=7200)
              for path in sorted(glob.glob("bench/*.py")) if path != "bench/all.py")]


def sanitizer(preset):
    return [*basics(preset), unit("unit", preset), *injected_bugs(preset), *simulations(preset, 64, 1000)]


def coverage():
    reset = setup("reset", "find", "build/coverage", "-name", "*.gcda", "-delete", needs=("build",))
    measured = [unit("unit", "coverage"), *injected_bugs("coverage"), *simulations("coverage", 32, 100)]
    for step in measured:
        step.needs += ("reset",)
    return [*basics("coverage"), reset, *measured,
            python("coverage", "tests/coverage.py", "build/coverage", kind="check",
                   needs=tuple(step.name for step in measured))]
