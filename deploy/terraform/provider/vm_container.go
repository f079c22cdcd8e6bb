// SPDX-License-Identifier: Apache-2.0

// Containers. The cluster adds a root disk and a kernel, which stay out of a state that does not list them.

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

// implicitVolumes returns the volume of a root disk that vm does not list.
func implicitVolumes(vm object) []string {
	digest := strings.TrimPrefix(as[string](as[object](vm["container"])["digest"]), "sha256:")
	if !hasImplicitRoot(vm) || len(digest) < rootDigits {
		return nil
	}
	return []string{as[string](vm["name"]) + "." + rootPrefix + digest[:rootDigits]}
}

func hideImplicitParts(actual, state object) {
	if disks := as[[]any](actual["disks"]); hasImplicitRoot(state) && len(disks) > 0 {
		actual["disks"] = disks[1:]
		if as[object](state["boot"])["kernel"] == nil {
			actual["boot"], actual["boot_digests"] = state["boot"], object{}
		}
	}
}

func (ch *change) planContainerDigest() {
	planned := as[object](ch.planned["container"])
	if planned != nil && as[object](ch.config["container"])["digest"] == nil &&
		planned["image"] != as[object](ch.prior["container"])["image"] {
		planned["digest"] = unknown
	}
}
