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
	"errors"
	"fmt"
	"net/http"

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
	err := c.rehearse(ch.successorParams(c, next))
	// Terraform deletes an object before it creates the successor of one that it refers to.
	if lacksObject(err) && !ch.kind.holdsData() && !next.omitsStoredSecret(current) {
		return nil
	} else if rest.StatusOf(err) == http.StatusBadRequest && refusedField(err) == "" {
		if level, failure := c.level(); failure == nil && level < leftoverDisksLevel {
			return fmt.Errorf("%w (the check needs Kedge 0.13 on all nodes)", err)
		}
	}
	return err
}

// predecessor is the parameter replaces of a dry run.
type predecessor struct {
	Name          string   `json:"name"`
	ErasedVolumes []string `json:"erased_volumes,omitempty"`
	ReuseDisks    bool     `json:"reuse_disks,omitempty"`
}

// successorParams returns the creation next as the successor of the deletion ch.
func (ch *change) successorParams(c *client, next *change) *applyParams {
	p := next.params(nil)
	next.addDefaultProject(c, p)
	p.Preconditions = nil
	p.Replaces = &predecessor{Name: ch.name(), ReuseDisks: next.planned["reuse_disks"] == true}
	if ch.prior["delete_disks"] == true {
		p.Replaces.ErasedVolumes = ownVolumes(ch.prior)
	}
	return p
}

func (f *field) holdsKept(value any) bool {
	found := f.sensitive && value == kept
	f.mapChildren(value, nil, func(child *field, v, _ any) any {
		found = found || child.holdsKept(v)
		return nil
	})
	return found
}

func (ch *change) omitsStoredSecret(current *resource) bool {
	for _, f := range ch.kind.spec.fields {
		if f.writeOnly && current.Spec[f.key] == kept && ch.planned[f.name] == nil {
			return true
		}
	}
	return false
}
