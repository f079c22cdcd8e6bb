// SPDX-License-Identifier: Apache-2.0

// Renames a VM instead of replacing it. The cluster refuses that unless the VM is stopped.

package main

import (
	"fmt"
	"strings"
)

// renames is true only for VMs, because a new name replaces every other kind.
func (ch *change) renames() bool {
	return ch.prior != nil && !ch.destroysPrior() && ch.planned["name"] != ch.name()
}

// planRename withdraws a replacement that only the name would cause.
func (ch *change) planRename() {
	to, hasName := ch.planned["name"].(string)
	if !hasName || len(ch.replace) != 1 || ch.replace[0] != "name" || ch.needsNewDisk() {
		return
	}
	ch.replace, ch.planned["id"] = nil, to
	if ch.prior["run"] == true {
		ch.warn("The VM must be stopped", "Renaming fails unless you first run: kedge vm stop %s --wait", ch.name())
	}
}

func (ch *change) needsNewDisk() bool {
	schema := ch.kind.spec.find("disks").item
	for i, item := range as[[]any](ch.planned["disks"]) {
		if i == 0 && ch.changesImage() {
			continue
		}
		disk := as[object](item)
		prior := diskIn(ch.prior, volumeOf(ch.prior, disk))
		if disk["volume"] == nil && prior != nil && schema.changesImmutable(disk, prior) {
			return true
		}
	}
	return false
}

// rename updates ch.prior, so that the state has the new name even if the rest of the change fails.
func (ch *change) rename(c *client) error {
	for _, item := range as[[]any](ch.prior["disks"]) {
		if volume := as[string](as[object](item)["volume"]); strings.HasPrefix(volume, ch.name()+".") {
			return fmt.Errorf("the attached volume '%s' would be renamed with the VM; detach it first", volume)
		}
	}
	current, err := c.get("vms", ch.name())
	if err != nil {
		return err
	} else if !current.isObjectOf(ch.prior) {
		return errGone
	}
	var result any
	to := ch.planned["name"]
	if err = c.Post("/v1/rpc/vm.rename", object{"name": ch.name(), "to": to}, &result); err == nil {
		ch.prior["name"], ch.prior["id"] = to, to
	}
	return err
}
