// SPDX-License-Identifier: Apache-2.0

// Containers. The cluster adds disks and a kernel, which stay out of a state that does not list them.

package main

import "strings"

const (
	rootPrefix = "image-"
	rootDigits = 12
)

func hasImplicitRoot(vm object) bool {
	first := as[object](itemAt(vm["disks"], 0))
	return as[string](as[object](vm["container"])["image"]) != "" &&
		!strings.HasPrefix(as[string](first["name"]), rootPrefix)
}

// implicitVolumes returns the volumes of the disks that the cluster adds to vm.
func implicitVolumes(vm object) []string {
	digest := strings.TrimPrefix(as[string](as[object](vm["container"])["digest"]), "sha256:")
	if !hasImplicitRoot(vm) || len(digest) < rootDigits {
		return nil
	}
	prefix := as[string](vm["name"]) + "." + rootPrefix
	root := prefix + digest[:rootDigits]
	if as[object](vm["container"])["root"] == "fresh" {
		root = root[:len(root)-1] + "r"
	}
	if as[object](vm["container"])["volume_size"] != nil {
		return []string{root, prefix + "data"}
	}
	return []string{root}
}

func hideImplicitParts(actual, state object) {
	if disks := as[[]any](actual["disks"]); hasImplicitRoot(state) && len(disks) > 0 {
		listed := []any{}
		for _, disk := range disks[1:] {
			if !strings.HasPrefix(as[string](as[object](disk)["name"]), rootPrefix) {
				listed = append(listed, disk)
			}
		}
		actual["disks"] = listed
		if as[object](state["boot"])["kernel"] == nil {
			actual["boot"], actual["boot_digests"] = state["boot"], object{}
		}
	}
}

// planContainerUpdate leaves open what the cluster chooses for another image.
func (ch *change) planContainerUpdate() {
	planned, prior := as[object](ch.planned["container"]), as[object](ch.prior["container"])
	if planned == nil {
		return
	}
	config := as[object](ch.config["container"])
	if config["digest"] == nil && planned["image"] != prior["image"] {
		planned["digest"] = unknown
	}
	if planned["volume_size"] == nil && (planned["digest"] != prior["digest"] || planned["root"] != prior["root"]) {
		planned["volume_size"] = unknown
	}
}

// A template has no computed attributes, so the digest and the images of mounted disks are hidden too.
func hideImplicitTemplate(set, state object) {
	actual, known := as[object](set["template"]), as[object](state["template"])
	if !hasImplicitRoot(known) || as[object](actual["container"]) == nil {
		return
	}
	hideImplicitParts(actual, known)
	if digests, isHidden := actual["boot_digests"]; isHidden {
		set["boot_digests"] = digests
		delete(actual, "boot_digests")
	}
	if as[object](known["container"])["digest"] == nil {
		delete(as[object](actual["container"]), "digest")
	}
	for i, disk := range as[[]any](actual["disks"]) {
		if as[object](itemAt(known["disks"], i))["image"] == nil {
			delete(as[object](disk), "image")
		}
	}
}
