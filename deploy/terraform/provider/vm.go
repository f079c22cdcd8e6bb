// SPDX-License-Identifier: Apache-2.0

// VMs. The files vm_*.go have the larger parts.

package main

import (
	"fmt"
	"strings"
)

type vmHooks struct{}

func (vmHooks) amendSchema(vm *field) {
	vm.find("run").computed = true
	vm.find("networks.mac").format = formatMAC
	vm.find("networks.address").format = formatIP
	vm.find("container.digest").computed = true
	amendDiskSchema(vm)
	amendBootSchema(vm, vm)
	amendResultSchema(vm)
}

func (vmHooks) amendPlan(ch *change) {
	if ch.planned != nil {
		planNamedSize(ch.config, ch.planned, ch.prior)
		ch.planRename()
		ch.planDisks()
		ch.planBootDigests()
		ch.planContainerUpdate()
	}
	ch.announceDiskFate()
	if ch.prior != nil && !ch.destroysPrior() {
		if ch.changesImage() {
			ch.announceImage()
		}
		ch.planResults()
	}
}

// With a named size, the cluster chooses the vCPUs and the memory that the configuration omits.
func planNamedSize(config, planned, prior object) {
	for _, name := range []string{"vcpus", "memory"} {
		switch {
		case config["size"] == nil || config[name] != nil:
		case planned["size"] == prior["size"]:
			planned[name] = prior[name]
		default:
			planned[name] = unknown
		}
	}
}

func (vmHooks) amendActual(actual, state object, current *resource) {
	reduceAttachedDisks(actual, state)
	actual["boot_digests"] = bootDigests(current)
	hideImplicitParts(actual, state)
	// The cluster splits "192.168.1.50/24" into address and prefix.
	for i, item := range as[[]any](actual["networks"]) {
		nic, known := as[object](item), as[object](itemAt(state["networks"], i))
		if strings.Contains(as[string](known["address"]), "/") && as[float64](nic["prefix"]) != 0 {
			nic["address"], nic["prefix"] = fmt.Sprintf("%v/%v", nic["address"], nic["prefix"]), known["prefix"]
		}
	}
}

func (vmHooks) amendDocument(p *applyParams, state object, current *resource) {
	disks := as[[]any](p.Documents[0]["disks"])
	for i, item := range disks {
		if disk := as[object](item); disk["volume"] != nil {
			disks[i] = object{"name": disk["name"], "volume": disk["volume"]}
		}
	}
	p.addBootDigests(as[object](state["boot_digests"]), bootDigests(current))
}

func (vmHooks) apply(c *client, ch *change, p *applyParams) (applyResult, error) {
	err := uploadBootFiles(c, p, as[object](ch.planned["boot"]))
	if err == nil {
		err = ch.clearLeftoverDisks(c, p)
	}
	if err != nil {
		return applyResult{}, err
	} else if ch.changesImage() {
		return ch.applyImage(c, p)
	}
	return c.apply(p)
}

func (vmHooks) awaitReady(c *client, ch *change) error {
	for _, step := range []func(*client) error{
		ch.restartIfPending, ch.awaitDetached, ch.awaitPower, ch.awaitAddress, ch.disposeOfOldImage,
	} {
		if err := step(c); err != nil {
			return err
		}
	}
	return nil
}

func (ch *change) awaitPower(c *client) error {
	if ch.planned["run"] == ch.prior["run"] && ch.oldDisk == nil {
		return nil
	}
	return c.await("vms", ch.name(), func(vm *resource) string {
		if vm == nil || vm.Status["state"] == vm.Status["want"] {
			return ""
		}
		return fmt.Sprintf("still %s: %s", vm.Status["state"], as[string](vm.Status["reason"]))
	})
}

func (vmHooks) delete(c *client, ch *change, current *resource) error {
	volumes, err := ch.volumesToErase(c)
	if err == nil {
		err = c.delete("vms", current)
	}
	if err != nil {
		return err
	}
	return eraseVolumes(c, volumes)
}
