// SPDX-License-Identifier: Apache-2.0

// VM sets.

package main

type vmSetHooks struct{ defaultHooks }

func (vmSetHooks) amendSchema(set *field) {
	amendBootSchema(set, set.find("template"))
	addFate(set)
	set.fields = append(set.fields, &field{name: "delete_disks", typ: typeBool, preset: false,
		description: "erase the members' disks when the set is destroyed; otherwise they remain as volumes"})
}

func (vmSetHooks) amendPlan(ch *change) {
	if ch.planned != nil {
		planNamedSize(as[object](ch.config["template"]), as[object](ch.planned["template"]),
			as[object](ch.prior["template"]))
		ch.planBootDigests()
		if ch.changes("delete_disks") {
			ch.planned["on_destroy"] = unknown
		}
	}
	switch {
	case !ch.destroysPrior() || len(ownVolumes(as[object](ch.prior["template"]))) == 0:
	case ch.prior["delete_disks"] == true:
		ch.warn("Data will be erased", "This plan deletes the members of '%s' and their disks.", ch.name())
	default:
		ch.warn("Disks will be kept", "The disks of the members of '%s' remain as volumes, and so their project "+
			"cannot be destroyed. To erase them, first apply delete_disks = true.", ch.name())
	}
}

func (vmSetHooks) amendActual(actual, state object, current *resource) {
	actual["boot_digests"] = bootDigests(current)
	hideImplicitTemplate(actual, state)
}

func (vmSetHooks) amendDocument(p *applyParams, state object, current *resource) {
	p.addBootDigests(as[object](state["boot_digests"]), bootDigests(current))
}

func (vmSetHooks) addResults(state, _ object, _ *resource) {
	state["on_destroy"] = "keeps the disks of its members"
	if state["delete_disks"] == true {
		state["on_destroy"] = "erases the disks of its members"
	}
}

func (vmSetHooks) apply(c *client, ch *change, p *applyParams) (applyResult, error) {
	if err := uploadBootFiles(c, p, as[object](bootOf(ch.planned))); err != nil {
		return applyResult{}, err
	}
	return c.apply(p)
}

// delete waits for the members, which still use the set's project and networks.
func (vmSetHooks) delete(c *client, ch *change, set *resource) error {
	var members, volumes []*resource
	for _, item := range as[[]any](set.Status["members"]) {
		vm, err := c.get("vms", as[string](as[object](item)["name"]))
		if err != nil {
			return err
		} else if vm == nil {
			continue
		}
		member := change{prior: object{"name": vm.Name, "delete_disks": ch.prior["delete_disks"],
			"disks": as[object](ch.prior["template"])["disks"], "firmware": vm.Spec["firmware"]}}
		own, err := member.volumesToErase(c)
		if err != nil {
			return err
		}
		members, volumes = append(members, vm), append(volumes, own...)
	}
	if err := c.delete(ch.kind.plural(), set); err != nil {
		return err
	}
	for _, vm := range members {
		if err := c.awaitGone("vms", vm); err != nil {
			return err
		}
	}
	return eraseVolumes(c, volumes)
}
