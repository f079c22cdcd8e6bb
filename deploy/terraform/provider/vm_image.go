// SPDX-License-Identifier: Apache-2.0

// Changes the image of a VM's first disk in place. The cluster replaces that disk, restarts the VM if it runs, and
// keeps the old disk under another name.

package main

import "fmt"

func firstDisk(vm object) object { return as[object](itemAt(vm["disks"], 0)) }

// changesImage reports whether the first disk gets another image in a way that the cluster can apply.
func (ch *change) changesImage() bool {
	disk, prior := firstDisk(ch.planned), firstDisk(ch.prior)
	return ch.planned["container"] == nil && ch.prior["container"] == nil && disk["name"] == prior["name"] &&
		disk["volume"] == nil && prior["volume"] == nil && (disk["encrypted"] == true) == (prior["encrypted"] == true) &&
		disk["image"] != nil && as[string](prior["image"]) != "" && disk["image"] != prior["image"]
}

func (ch *change) erasesOldImage() bool {
	return ch.prior["delete_disks"] == true && ch.planned["delete_disks"] != false &&
		firstDisk(ch.prior)["protect"] != true
}

func (ch *change) announceImage() {
	volume := volumeOf(ch.prior, firstDisk(ch.prior))
	const change = "VM '%s' is shut down if it runs, and volume '%s' is replaced with one from the new image. %s"
	if ch.erasesOldImage() {
		ch.warn("Data will be erased", change, ch.name(), volume, "The old one is erased once the VM is ready.")
	} else {
		ch.warn("The system disk will be replaced", change, ch.name(), volume, "The old one remains under another name.")
	}
}

// applyImage returns once the cluster has replaced the disk.
func (ch *change) applyImage(c *client, p *applyParams) (result applyResult, err error) {
	if ch.oldDisk, err = c.get("volumes", volumeOf(ch.prior, firstDisk(ch.prior))); err != nil {
		return result, err
	}
	if result, err = c.apply(p); err != nil || ch.oldDisk == nil {
		return result, err
	}
	return result, c.await("vms", ch.name(), func(*resource) string {
		if disk, _ := c.get("volumes", ch.oldDisk.Name); disk != nil && disk.Status["id"] != ch.oldDisk.Status["id"] {
			return ""
		}
		return "still on its old system disk (kedge job ls)"
	})
}

func (ch *change) disposeOfOldImage(c *client) error {
	if ch.oldDisk == nil {
		return nil
	}
	old, err := c.findRenamed(ch.oldDisk)
	if old == nil || as[string](old.Status["vm"]) != "" {
		return err
	}
	if !ch.erasesOldImage() {
		ch.warn("The old system disk remains", "To erase it: kedge volume rm %s", old.Name)
		return nil
	}
	if err = c.awaitFilled(ch.oldDisk.Name); err == nil {
		err = c.delete("volumes", old)
	}
	if err != nil {
		return fmt.Errorf("the old system disk remains as volume '%s': %w", old.Name, err)
	}
	return nil
}
