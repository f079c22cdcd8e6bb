// SPDX-License-Identifier: Apache-2.0

// Adds the cluster's own predictions to a plan. They are only warnings, because the cluster sees one resource at a time,
// and another one in the same plan may remove an obstacle.

package main

import (
	"fmt"
	"reflect"
	"strings"

	"kedge/rest"
)

type prediction struct {
	Effects []struct{ Effect, Kind, Name, Text string }
}

func (ch *change) fetchPrediction(c *client, result *prediction) error {
	if ch.destroysPrior() {
		return c.Post("/v1/rpc/resource.impact", object{"kind": ch.kind.name, "name": ch.name()}, result)
	}
	if ch.renames() || ch.name() == "" {
		return nil // the cluster would take the document for another VM's
	}
	current, err := c.get(ch.kind.plural(), ch.name())
	if err != nil {
		return err
	}
	if ch.prior == nil && current != nil {
		// This is all that a provider sees of a tainted object. The cluster would take the document for an update.
		if ch.kind.name == "volume" || ch.planned["delete_disks"] == true {
			ch.warn("Data may be erased", "The object exists. If this plan replaces it, on_destroy shows what is erased.")
		}
		return nil
	}
	if !isKnown(ch.config) {
		return nil
	}
	p := ch.params(current)
	ch.addDefaultProject(c, p)
	p.DryRun = true
	if ch.kind.name == "vm" {
		if err := ch.clearLeftoverDisks(c, p); err != nil {
			return err
		}
	}
	return c.Post("/v1/apply", p, result)
}

func (ch *change) predictSuccessor(c *client) {
	current, _ := c.get(ch.kind.plural(), ch.name())
	if !current.isObjectOf(ch.prior) {
		return
	}
	if err := ch.checkSuccessor(c, ch.config, current); err != nil {
		ch.warn("Cannot be replaced",
			"The apply would leave it unchanged, because its replacement could not be created: %v", err)
	}
}

func (ch *change) predict(c *client) {
	if reflect.DeepEqual(ch.planned, ch.prior) {
		return
	}
	// New objects can be planned while the cluster is unreachable.
	once := &client{Client: c.Once(), project: c.project}
	if ch.destroysPrior() && ch.config != nil {
		ch.predictSuccessor(once)
	}
	var result prediction
	var lines []string
	err := ch.fetchPrediction(once, &result)
	// What is not found is usually created by the same plan, and what uses an object is destroyed before it.
	if !rest.IsTransient(err) && err != nil && (!lacksObject(err) || ch.changesImage()) && !ch.destroysPrior() {
		lines = append(lines, "The cluster would refuse this now: "+err.Error())
	}
	for _, e := range result.Effects {
		// The hooks announce what happens to the disks.
		if !ch.destroysPrior() || e.Effect == "policy" || e.Effect == "remove" && e.Name != ch.name() {
			lines = append(lines, fmt.Sprintf("%s %s %s", e.Kind, e.Name, e.Text))
		}
	}
	if len(lines) > 0 {
		ch.diagnostics.warn(fmt.Sprintf("Effects of %s '%s'", ch.kind.name, ch.name()), "%s", strings.Join(lines, "\n"))
		ch.diagnostics[len(ch.diagnostics)-1:].pointAt(ch.refusedAttribute(err))
	}
}
