// SPDX-License-Identifier: Apache-2.0

// The disks of a VM. Their data is neither erased nor reused unless the configuration asks for it.
//
// An "own" disk is stored in the volume VM.DISK. An "attached" disk names a volume that is managed elsewhere.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

func amendDiskSchema(vm *field) {
	amendVolumeSchema(vm.find("disks"))
	addFate(vm)
	vm.fields = append(vm.fields,
		&field{name: "delete_disks", typ: typeBool, preset: false,
			description: "erase the VM's own disks when it is destroyed or replaced; otherwise they remain as volumes"},
		&field{name: "reuse_disks", typ: typeBool, preset: false,
			description: "let a new disk use an existing volume named VM.DISK, with its data"})
}

func volumeOf(vm, disk object) string {
	if disk["volume"] != nil {
		return as[string](disk["volume"])
	}
	return as[string](vm["name"]) + "." + as[string](disk["name"])
}

// diskIn returns the disk of vm that is stored in volume, or nil.
func diskIn(vm object, volume string) object {
	for _, item := range as[[]any](vm["disks"]) {
		if disk := as[object](item); volumeOf(vm, disk) == volume {
			return disk
		}
	}
	return nil
}

func ownVolumes(vm object) []string {
	names := implicitVolumes(vm)
	for _, item := range as[[]any](vm["disks"]) {
		if disk := as[object](item); disk["volume"] == nil {
			names = append(names, volumeOf(vm, disk))
		}
	}
	if vm["firmware"] == "uefi" {
		names = append(names, as[string](vm["name"])+".firmware")
	}
	return names
}

// reduceAttachedDisks drops the properties of attached volumes. The cluster does not store the names of such disks.
func reduceAttachedDisks(actual, state object) {
	disks := as[[]any](actual["disks"])
	for i, item := range disks {
		disk := as[object](item)
		if known := diskIn(state, volumeOf(actual, disk)); known["volume"] != nil {
			disk = known
		} else if known != nil && known["size"] == nil {
			delete(disk, "size") // the cluster has taken it from the image
		}
		if disk["volume"] != nil {
			disks[i] = object{"name": disk["name"], "volume": disk["volume"]}
		}
	}
}

func (ch *change) planDisks() {
	schema := ch.kind.spec.find("disks").item
	for i, item := range as[[]any](ch.planned["disks"]) {
		disk, config := as[object](item), as[object](itemAt(ch.config["disks"], i))
		volume := volumeOf(ch.planned, disk)
		if ch.renames() {
			volume = volumeOf(ch.prior, disk)
		}
		if disk["volume"] != nil {
			ch.planAttachedDisk(disk, config)
		} else if i == 0 && ch.changesImage() {
			continue // the new disk can have any size
		} else if prior := diskIn(ch.prior, volume); prior != nil && prior["volume"] == nil {
			if schema.changesImmutable(disk, prior) {
				ch.planDiskReplacement(schema, volume, disk, prior)
			} else {
				ch.planVolume(schema, volume, config, disk, prior)
			}
		}
	}
}

func (ch *change) planAttachedDisk(disk, config object) {
	for _, name := range slices.Sorted(maps.Keys(disk)) {
		if name == "name" || name == "volume" {
			continue
		}
		if disk[name] = config[name]; disk[name] != nil {
			ch.fail("Invalid disk", "A disk with volume cannot have %s. Set it on the kedge_volume.", name)
		}
	}
}

// Without delete_disks, a replacement would set all of the VM's disks aside for the sake of one.
func (ch *change) planDiskReplacement(schema *field, volume string, disk, prior object) {
	if ch.prior["delete_disks"] == true {
		ch.replace = append(ch.replace, "disks")
	} else if schema.changesImmutable(resolve(disk, prior), prior) { // unknowns are planned again during the apply
		ch.fail("A disk cannot be recreated", "The image and the encryption of volume '%s' are fixed. Rename the "+
			"disk to get a new volume and keep the old one. Or first apply delete_disks = true; this change then "+
			"replaces the VM and erases all its own disks.", volume)
	}
}

const protectedDisk = "volume '%s' is protected; first apply protect = false or delete_disks = false"

// protectedVolume returns the volume of an own disk that cannot be erased, or "".
func protectedVolume(vm object) string {
	for _, name := range ownVolumes(vm) {
		if diskIn(vm, name)["protect"] == true {
			return name
		}
	}
	return ""
}

func (ch *change) announceDiskFate() {
	volumes := strings.Join(ownVolumes(ch.prior), ", ")
	switch {
	case volumes == "" || !ch.destroysPrior():
	case ch.prior["delete_disks"] != true:
		ch.warn("Disks will be kept", "These volumes remain after VM '%s' is deleted: %s. To erase them: "+
			"kedge volume rm NAME", ch.name(), volumes)
	case protectedVolume(ch.prior) != "":
		ch.fail("Protected disk", protectedDisk, protectedVolume(ch.prior))
	case ch.planned != nil && ch.planned["delete_disks"] != true:
		ch.fail("delete_disks is still in effect", "Replacing VM '%s' would erase %s. Apply delete_disks = false "+
			"before the other changes.", ch.name(), volumes)
	default:
		ch.warn("Data will be erased", "This plan deletes VM '%s' and the volumes %s.", ch.name(), volumes)
	}
}

// leftoverDisksLevel is the cluster feature level that has the parameter leftover_disks.
const leftoverDisksLevel = 23

// clearLeftoverDisks tells the cluster what becomes of a volume that has the name of a new disk.
func (ch *change) clearLeftoverDisks(c *client, p *applyParams) error {
	level, err := c.level()
	switch reuses := ch.planned["reuse_disks"] == true; {
	case err != nil, level < leftoverDisksLevel && (reuses || p.DryRun):
	case level < leftoverDisksLevel:
		ch.requireNewVolumes(c, p)
	case reuses:
		p.LeftoverDisks = "reuse"
	case ch.prior == nil:
		p.LeftoverDisks = "set-aside"
	default:
		p.LeftoverDisks = "refuse"
	}
	return err
}

// requireNewVolumes does the same below that level. A precondition reports a volume that cannot be set aside.
func (ch *change) requireNewVolumes(c *client, p *applyParams) {
	for _, name := range ownVolumes(ch.planned) {
		if ch.prior == nil {
			_ = c.call("volume.set_aside", name)
		}
		if !slices.Contains(ownVolumes(ch.prior), name) {
			p.Preconditions = append(p.Preconditions, object{"kind": "volume", "name": name, "revision": 0})
		}
	}
}

// awaitDetached waits until the volumes of removed disks can be deleted or attached elsewhere.
func (ch *change) awaitDetached(c *client) error {
	for _, item := range as[[]any](ch.prior["disks"]) {
		name := volumeOf(ch.prior, as[object](item))
		if diskIn(ch.planned, name) != nil {
			continue
		}
		err := c.await("volumes", name, func(volume *resource) string {
			if volume == nil || volume.Status["detaching"] != true {
				return ""
			}
			return "still used by the guest; release it there, or restart the VM"
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// volumesToErase returns the volumes that the plan announced, if they still belong to the VM.
func (ch *change) volumesToErase(c *client) ([]*resource, error) {
	if ch.prior["delete_disks"] != true {
		return nil, nil
	}
	var volumes []*resource
	for _, name := range ownVolumes(ch.prior) {
		volume, err := c.get("volumes", name)
		if err != nil {
			return nil, err
		} else if volume != nil && volume.Status["vm"] == ch.name() {
			if volume.Spec["protect"] == true {
				return nil, fmt.Errorf(protectedDisk, name)
			}
			volumes = append(volumes, volume)
		}
	}
	return volumes, nil
}

func eraseVolumes(c *client, volumes []*resource) error {
	for _, volume := range volumes {
		current, err := c.get("volumes", volume.Name) // for its revision after the VM's deletion
		if current != nil && current.UID == volume.UID {
			err = c.delete("volumes", current)
		}
		if err != nil {
			return fmt.Errorf("the VM is deleted, but disks remain (kedge volume ls): volume '%s': %w", volume.Name, err)
		}
	}
	return nil
}
