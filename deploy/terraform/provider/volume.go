// SPDX-License-Identifier: Apache-2.0

// Volumes, and what the disks of a VM have in common with them.

package main

import "fmt"

type volumeHooks struct{ defaultHooks }

func (volumeHooks) amendSchema(volume *field) {
	amendVolumeSchema(volume)
	addFate(volume)
}

func (volumeHooks) addResults(state, _ object, _ *resource) { state["on_destroy"] = "erases its data" }

// An existing volume keeps every field that a document omits.
func amendVolumeSchema(volume *field) {
	for _, name := range []string{"image", "replicas"} {
		volume.find(name).computed = true
	}
	for _, name := range []string{"description", "labels", "nodes"} {
		volume.find(name).sticky = true
	}
}

func (volumeHooks) amendPlan(ch *change) {
	if ch.destroysPrior() {
		ch.warn("Data will be erased", "This plan deletes volume '%s' with its data.", ch.name())
	} else {
		ch.planVolume(ch.kind.spec, ch.name(), ch.config, ch.planned, ch.prior)
	}
}

func (ch *change) planVolume(volume *field, name string, config, planned, prior object) {
	size := volume.find("size")
	if bytes, ok := size.canonical(planned["size"]).(int64); ok && bytes < as[int64](size.canonical(prior["size"])) {
		ch.fail("A volume cannot shrink", "Volume '%s' has %s. Set at least that size, or copy the data to a "+
			"smaller volume.", name, prior["size"])
	}
	// More pinned nodes raise the number of replicas.
	if config["replicas"] == nil && !volume.find("nodes").equivalent(planned["nodes"], prior["nodes"]) {
		planned["replicas"] = unknown
	}
}

func (volumeHooks) awaitReady(c *client, ch *change) error { return c.awaitFilled(ch.name()) }

func (c *client) awaitFilled(name string) error {
	return c.await("volumes", name, func(volume *resource) string {
		if volume == nil || volume.Status["filling"] != true {
			return ""
		}
		return fmt.Sprintf("still initializing from its image (kedge volume show %s)", volume.Name)
	})
}
