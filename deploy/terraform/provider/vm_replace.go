// SPDX-License-Identifier: Apache-2.0

// Checks the successor of a VM. A second VM would conflict with the first in addresses, devices and memory, so the
// definition is tried as an update, and the new disks as volumes.

package main

import (
	"fmt"
	"maps"
	"slices"
)

func (vmHooks) checkSuccessor(c *client, ch, next *change, current *resource) error {
	p := next.updateOf(current)
	document := p.Documents[0]
	document["run"] = next.planned["run"] != false
	if next.name() == ch.name() && ch.prior["delete_disks"] != true && next.planned["reuse_disks"] == true {
		return c.rehearse(p)
	}
	if err := ch.checkNewDisks(c, next); err != nil {
		return err
	}
	if c.rehearse(p) == nil {
		return nil
	}
	// An update cannot make every change to the disks and the firmware that a creation can.
	if err := next.stoppedTwin().rehearseAs(c, ch.twinName(next)); err != nil {
		return err
	}
	for _, key := range []string{"disks", "firmware", "secure-boot", "tpm"} {
		if document[key] = current.Spec[key]; document[key] == nil {
			delete(document, key)
		}
	}
	return c.rehearse(p)
}

// stoppedTwin returns the creation ch without what only one VM can have.
func (ch *change) stoppedTwin() *change {
	twin := &change{kind: ch.kind, config: maps.Clone(ch.config)}
	twin.config["run"], twin.config["passthrough"] = false, nil
	if nics := slices.Clone(as[[]any](ch.config["networks"])); nics != nil {
		for i, item := range nics {
			nic := maps.Clone(as[object](item))
			for _, name := range []string{"mac", "address", "prefix", "gateway", "dns", "search", "aliases",
				"extra_addresses"} {
				nic[name] = nil
			}
			nics[i] = nic
		}
		twin.config["networks"] = nics
	}
	if disks := as[[]any](ch.config["disks"]); disks != nil {
		twin.config["disks"] = slices.DeleteFunc(slices.Clone(disks), func(disk any) bool {
			return as[object](disk)["volume"] != nil
		})
	}
	twin.plan()
	return twin
}

func (ch *change) checkNewDisks(c *client, next *change) error {
	var volumes []object
	project := next.planned["project"]
	if project == unknown {
		project = c.project
	}
	for i, item := range as[[]any](next.planned["disks"]) {
		disk := as[object](item)
		isNew, err := ch.checkVolumeName(c, next, disk)
		if err != nil {
			return err
		} else if isNew {
			volumes = append(volumes, ch.trialVolume(disk, itemAt(next.config["disks"], i), project))
		}
	}
	if len(volumes) == 0 {
		return nil
	}
	return c.rehearse(&applyParams{Documents: volumes})
}

// checkVolumeName reports whether disk gets a new volume, and returns an error if it cannot have the one that it names.
func (ch *change) checkVolumeName(c *client, next *change, disk object) (isNew bool, err error) {
	name, isOwn := volumeOf(next.planned, disk), disk["volume"] == nil
	volume, err := c.get("volumes", name)
	isErased := ch.prior["delete_disks"] == true && slices.Contains(ownVolumes(ch.prior), name)
	switch {
	case err != nil:
		return false, err
	case (volume == nil || isErased) && !isOwn:
		return false, fmt.Errorf("volume '%s' would not exist", name)
	case volume == nil, isErased:
		return true, nil
	}
	user, isReused := as[string](volume.Status["vm"]), !isOwn || next.planned["reuse_disks"] == true
	switch {
	case user != "" && user != ch.name():
		return false, fmt.Errorf("volume '%s' is attached to VM '%s'", name, user)
	case !isReused && !slices.Contains(ownVolumes(ch.prior), name):
		return false, fmt.Errorf(volumeInTheWay, name)
	}
	return !isReused, nil
}

func (ch *change) trialVolume(disk object, config, project any) object {
	document := as[object]((&applyParams{}).convert(ch.kind.spec.find("disks").item, disk, config))
	document["kind"], document["name"] = "volume", trialName()
	document["where"] = fmt.Sprintf("disk '%s'", disk["name"])
	if project != "" {
		document["project"] = project
	}
	return document
}
