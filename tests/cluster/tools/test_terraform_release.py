#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The provider installs from a release's archive, and continues from the state of the previous release's provider."""
import hashlib
import io
import json
import pathlib
import subprocess
import tarfile
import zipfile

import harness
import kind_samples
import previous_release
import tofu
from test_terraform import SSH_KEY, STOPPED, attributes


class Release(tofu.Case):
    slow = True
    nodes = 1
    step_needs = (previous_release.STEP, *tofu.Case.step_needs)

    def test_the_release_directory_is_a_mirror_with_documentation(self):
        out, version = self.tf.dir / "release", "1.2.3-dev.4.gabc"
        subprocess.run([tofu.BUILD_SH, "--kedge", harness.BUILD + "/kedge", "--release", out, "--version", version,
                        "--platforms", "linux_amd64"], check=True, timeout=1800)
        files, name = out / "kedge.invalid/kedge/kedge", "terraform-provider-kedge_" + version
        subprocess.run(["sha256sum", "--check", "--quiet", name + "_SHA256SUMS"], cwd=files, check=True)
        archive = files / (name + "_linux_amd64.zip")
        self.assertEqual(json.loads((files / "index.json").read_text()), {"versions": {version: {}}})
        self.assertEqual(json.loads((files / (version + ".json")).read_text())["archives"]["linux_amd64"],
                         {"url": archive.name, "hashes": ["zh:" + hashlib.sha256(archive.read_bytes()).hexdigest()]})
        self.assertEqual(json.loads((files / (name + "_manifest.json")).read_text())["metadata"],
                         {"protocol_versions": ["6.0"]})
        with zipfile.ZipFile(archive) as packed:
            notices = packed.read("THIRD-PARTY-NOTICES.txt").decode()
        modules = (out / "modules.txt").read_text().splitlines()
        self.assertIn("github.com/hashicorp/terraform-plugin-go", [line.split()[0] for line in modules])
        self.assertEqual([line for line in modules if "==== %s ====\n\n" % line not in notices], [])

        self.tf.write("versions.tf.json", json.dumps({"terraform": {"required_providers": {
            "kedge": {"source": "kedge.invalid/kedge/kedge", "version": version}}}}))
        self.tf.write("tofurc", tofu.CLI_CONFIG % out)
        self.assertIn("v" + version, self.tf.run("init", "-upgrade"))
        self.tf.add("project", "packed")
        self.assertIn("1 added", self.tf.apply())

        listed = subprocess.run([self.program, "providers", "schema", "-json"], cwd=self.tf.dir, env=self.tf.env,
                                capture_output=True, check=True).stdout
        schemas = json.loads(listed)["provider_schemas"]["kedge.invalid/kedge/kedge"]
        for directory, key in (("resources", "resource_schemas"), ("data-sources", "data_source_schemas")):
            for kind, schema in schemas[key].items():
                page = (out / "docs" / directory / (kind.removeprefix("kedge_") + ".md")).read_text()
                self.assertEqual([a for a in schema["block"]["attributes"] if "- `%s` (" % a not in page], [], kind)
        self.assertIn("### Nested Schema for `ha.check`", (out / "docs/resources/vm.md").read_text())

    def build_previous_provider(self):
        kedge, source = previous_release.folder() + "/kedge", pathlib.Path(self.c.root, "previous")
        files = subprocess.run(["git", "-C", harness.ROOT, "archive", previous_release.COMMIT, "deploy/terraform",
                                "deploy/go"], capture_output=True, check=True).stdout
        with tarfile.open(fileobj=io.BytesIO(files)) as archive:
            archive.extractall(source)
        subprocess.run([source / "deploy/terraform/build.sh", "--kedge", kedge, "--mirror", source / "mirror"],
                       check=True, timeout=1800)
        schema = json.loads(subprocess.run([kedge, "schema"], capture_output=True, check=True).stdout)
        return source / "mirror", {kind["properties"]["kind"]["const"] for kind in schema["oneOf"]}

    def test_the_state_of_the_previous_provider_has_an_empty_plan(self):
        mirror, kinds = self.build_previous_provider()
        tf = self.workspace(mirror)
        tf.env["KEDGE_WAIT_FOR_HEALTH"] = "false"
        self.put(*kind_samples.HOLDERS)
        self.add_image("base")
        for document in kind_samples.documents(self.c, "sample"):
            if document["kind"] in kinds:
                tf.add(**{**attributes(document), "kind": document["kind"].replace("-", "_")})
        tf.write("vmlinuz", "kernel")
        tf.add("volume", "attached", size="1024KiB")
        vm = tf.add("vm", "rich", **STOPPED, firmware="uefi", delete_disks=True, boot={"kernel": "vmlinuz"},
                    disks=[{"name": "root", "size": "1MB", "image": "base"},
                           {"name": "data", "volume": "${kedge_volume.attached.id}"}],
                    cloud_init={"user_data": "#!/bin/sh\n"}, login={"ssh_keys": [SSH_KEY]}, labels={"a": "b"},
                    networks=[{"network": "lan", "address": "192.0.2.5/24"}])
        tf.apply()
        tf.write("tofurc", tofu.CLI_CONFIG % tofu.MIRROR)
        tf.run("init", "-upgrade")
        self.assertIn("No changes.", tf.assert_no_changes())
        vm["vcpus"] = 2
        self.assertIn("0 added, 1 changed, 0 destroyed", tf.apply())
        self.assertEqual(tf.attributes("kedge_vm.rich")["addresses"], ["192.0.2.5"])
        tf.destroy()


if __name__ == "__main__":
    harness.main()
