// SPDX-License-Identifier: Apache-2.0

// What a VM reports to a configuration: its addresses, and whether it waits for a restart.

package main

import (
	"reflect"
	"slices"
	"strings"
)

func amendResultSchema(vm *field) {
	texts := &field{typ: typeString}
	vm.fields = append(vm.fields,
		&field{name: "uuid", typ: typeString, readOnly: true, description: "the identity of the VM, which undeleting keeps"},
		&field{name: "addresses", typ: typeList, item: texts, readOnly: true,
			description: "the configured IP addresses, and then those at which the guest last responded, IPv4 first"},
		&field{name: "mac_addresses", typ: typeList, item: texts, readOnly: true,
			description: "the MAC address of each NIC"},
		&field{name: "pending_restart", typ: typeBool, readOnly: true,
			description: "the VM runs with an earlier definition until it is restarted"},
		&field{name: "wait_for_address", typ: typeBool,
			description: "wait until the guest responds at an IP address, such as one from DHCP"},
		&field{name: "auto_restart", typ: typeBool,
			description: "restart the VM whenever a change needs that to take effect"})
}

func (r *resource) needsRestart() bool {
	return r != nil && r.Health.Needs == "restart"
}

func configuredAddresses(vm object) []any {
	addresses := []any{}
	for _, nic := range as[[]any](vm["networks"]) {
		if address, _, _ := strings.Cut(as[string](as[object](nic)["address"]), "/"); address != "" {
			addresses = append(addresses, (&field{format: formatIP}).canonicalText(address))
		}
	}
	return addresses
}

// addressesOf keeps what was last seen while the guest is silent, so that a failover changes no plan.
func addressesOf(state, prior object, current *resource) []any {
	var seen []any
	for address := range strings.FieldsSeq(strings.ReplaceAll(as[string](current.Status["answers_at"]), ",", " ")) {
		seen = append(seen, address)
	}
	if len(seen) == 0 {
		seen = slices.DeleteFunc(slices.Clone(as[[]any](prior["addresses"])), func(address any) bool {
			return slices.Contains(configuredAddresses(prior), address)
		})
	}
	addresses := configuredAddresses(state)
	for _, address := range seen {
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

func (vmHooks) addResults(state, prior object, current *resource) {
	state["uuid"] = current.Status["uuid"]
	state["addresses"] = addressesOf(state, prior, current)
	state["mac_addresses"] = current.Status["macs"]
	state["pending_restart"] = current.needsRestart()
	switch volumes := strings.Join(ownVolumes(state), ", "); {
	case volumes == "":
		state["on_destroy"] = nil
	case state["delete_disks"] == true:
		state["on_destroy"] = "erases the volumes " + volumes
	default:
		state["on_destroy"] = "keeps the volumes " + volumes
	}
}

// changes reports whether an update changes one of the attributes.
func (ch *change) changes(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return !reflect.DeepEqual(ch.planned[name], ch.prior[name])
	})
}

// planResults marks the results that an update can change.
func (ch *change) planResults() {
	isChanged, isPending := !reflect.DeepEqual(ch.planned, ch.prior), ch.prior["pending_restart"] == true
	if ch.changes("networks") {
		ch.planned["mac_addresses"] = unknown
	}
	if ch.changes("networks") || ch.planned["run"] != false && (ch.changes("run", "wait_for_address") || ch.changesImage()) {
		ch.planned["addresses"] = unknown
	}
	if ch.changes("name", "disks", "delete_disks", "firmware", "container") {
		ch.planned["on_destroy"] = unknown
	}
	switch restarts := ch.planned["auto_restart"] == true; {
	case isPending && restarts:
		ch.warn("The VM will be restarted", "VM '%s' runs with an earlier definition, and has auto_restart.", ch.name())
	case isPending:
		ch.warn("Restart required", "VM '%s' runs with an earlier definition. Set auto_restart = true, or run: "+
			"kedge vm restart %[1]s", ch.name())
	}
	if isChanged || isPending && ch.planned["auto_restart"] == true {
		ch.planned["pending_restart"] = unknown
	}
}

// restartIfPending relies on the health, because only the VM's node knows what it could change while the guest runs.
func (ch *change) restartIfPending(c *client) error {
	if ch.planned["auto_restart"] != true || ch.prior == nil {
		return nil
	}
	if !c.waitsForHealth {
		if err := ch.awaitHealth(c); err != nil {
			return err
		}
	}
	vm, err := c.get("vms", ch.name())
	if !vm.needsRestart() {
		return err
	}
	if err = c.call("vm.restart", ch.name()); err != nil {
		return err
	}
	return ch.awaitHealth(c)
}

func (ch *change) awaitAddress(c *client) error {
	if ch.planned["wait_for_address"] != true || ch.planned["addresses"] != unknown {
		return nil
	}
	return c.await("vms", ch.name(), func(vm *resource) string {
		if vm == nil || vm.Status["want"] != "running" || len(as[[]any](vm.Status["macs"])) == 0 ||
			vm.Status["answers_at"] != nil {
			return ""
		}
		return "still without an IP address (wait_for_address); check its guest and the network's DHCP server"
	})
}
