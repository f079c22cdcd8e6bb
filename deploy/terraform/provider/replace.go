// SPDX-License-Identifier: Apache-2.0

// Terraform replaces an object by deleting it first. That deletion is refused unless the cluster would accept the
// successor.
//
// Terraform does not tell a deletion that it is half of a replacement. But it plans every replacement as a creation,
// whether a field, -replace, a taint or replace_triggered_by has caused it, and passes the private data of that plan to
// the deletion. So the plan of a creation has its configuration as private data.

package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"kedge/rest"
)

const successorPrefix = "successor:"

func packSuccessor(config *tfprotov6.DynamicValue) []byte {
	return append([]byte(successorPrefix), config.MsgPack...)
}

// unpackSuccessor returns nil if private is not that of a replacement.
func (k *kind) unpackSuccessor(private []byte) (object, error) {
	config, found := bytes.CutPrefix(private, []byte(successorPrefix))
	if !found {
		return nil, nil
	}
	return k.state.decode(&tfprotov6.DynamicValue{MsgPack: config})
}

// holdsData reports whether objects of the kind have volumes, and so say what destroying them does.
func (k *kind) holdsData() bool { return k.state.find("on_destroy") != nil }

func addFate(state *field) {
	state.fields = append(state.fields, &field{name: "on_destroy", typ: typeString, readOnly: true,
		description: "what destroying or replacing the object does to its data; every such plan shows it"})
}

// checkSuccessor returns an error if config could not be created once current is deleted. Values that are still unknown
// are taken to stay as they are, except for those that decide what is on the disks.
func (ch *change) checkSuccessor(c *client, config object, current *resource) error {
	disks := []any{config["image"], config["disks"], as[object](config["template"])["disks"]}
	if ch.kind.holdsData() && (!isKnown(disks) || config["template"] == unknown) {
		return errors.New("its image or its disks are known only after apply")
	}
	next := &change{kind: ch.kind, config: as[object](resolve(config, ch.prior))}
	next.plan()
	for _, d := range next.diagnostics {
		if d.Severity == tfprotov6.DiagnosticSeverityError {
			return errors.New(d.Detail)
		}
	}
	if ch.kind.spec.holdsKept(next.planned) {
		return fmt.Errorf("a new object has no value to keep; replace %q in the configuration", kept)
	}
	if ch.prior["delete_disks"] == true && next.planned["delete_disks"] != true {
		return errors.New("delete_disks is still in effect; apply delete_disks = false before the replacement")
	}
	if next.name() != ch.name() {
		if err := c.checkFree(ch.kind.plural(), next.name()); err != nil {
			return err
		}
	}
	return ch.kind.hooks.checkSuccessor(c, ch, next, current)
}

func (f *field) holdsKept(value any) bool {
	found := f.sensitive && value == kept
	f.mapChildren(value, nil, func(child *field, v, _ any) any {
		found = found || child.holdsKept(v)
		return nil
	})
	return found
}

func trialName() string { return "trial-" + strings.ToLower(rand.Text()[:6]) }

// rehearseAs tries the creation that ch plans, under another name.
func (ch *change) rehearseAs(c *client, name string) error {
	twin := change{kind: ch.kind, config: ch.config, planned: maps.Clone(ch.planned)}
	twin.planned["name"] = name
	p := twin.params(nil)
	twin.addDefaultProject(c, p)
	return c.rehearse(p)
}

// updateOf returns the definition that ch plans as an update of current.
func (ch *change) updateOf(current *resource) *applyParams {
	update := change{kind: ch.kind, config: ch.config, planned: maps.Clone(ch.planned)}
	update.planned["name"] = current.Name
	return update.params(current)
}

// twinName returns a free name under which next can be tried while the object still exists.
func (ch *change) twinName(next *change) string {
	if next.name() == ch.name() {
		return trialName()
	}
	return next.name()
}

// checkTwin tries the successor next to the object. If the two conflict, as in an address, an update can prove the
// definition instead. That does not hold for data, because an update creates no volumes.
func (ch *change) checkTwin(c *client, next *change, current *resource) error {
	err := next.rehearseAs(c, ch.twinName(next))
	switch {
	case err == nil || rest.IsTransient(err) || ch.kind.holdsData() || next.omitsStoredSecret(current):
		return err
	case lacksObject(err):
		return nil // Terraform deletes an object before it creates the successor of one that it refers to
	case next.name() != ch.name() && refusedField(err) == "name", c.rehearse(next.updateOf(current)) != nil:
		return err
	}
	return nil
}

func (ch *change) omitsStoredSecret(current *resource) bool {
	for _, f := range ch.kind.spec.fields {
		if f.writeOnly && current.Spec[f.key] == kept && ch.planned[f.name] == nil {
			return true
		}
	}
	return false
}

func (c *client) checkFree(plural, name string) error {
	other, err := c.get(plural, name)
	if other != nil {
		return fmt.Errorf("the name '%s' is in use", name)
	}
	return err
}
