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

// tryBeside tries a successor beside the object. That can fail merely because the object still has its address or its
// share of a quota. Such a refusal proves nothing, and is recognized by control, a copy of the object, being refused too.
func tryBeside(successor, control func() error) error {
	err := successor()
	if err == nil || lacksObject(err) || rest.IsTransient(err) {
		return err
	}
	if err = control(); rest.IsTransient(err) {
		return err
	} else if err != nil {
		return nil
	}
	return successor() // again, because another deletion may have made space for the control
}

func (ch *change) checkTwin(c *client, next *change, current *resource) error {
	name := next.name()
	if name == ch.name() {
		name = trialName()
	} else if err := c.checkFree(ch.kind.plural(), name); err != nil {
		return err
	}
	err := tryBeside(func() error { return next.rehearseAs(c, name) }, func() error {
		if next.omitsStoredSecret(current) || isLarger(next.planned, ch.prior) {
			return nil // the object is no measure of such a successor
		}
		same := change{kind: ch.kind, config: ch.prior, planned: ch.prior}
		return same.rehearseAs(c, trialName())
	})
	if lacksObject(err) && !ch.kind.holdsData() {
		return nil // the same apply usually creates what is missing
	}
	return err
}

func (ch *change) omitsStoredSecret(current *resource) bool {
	for _, f := range ch.kind.spec.fields {
		if f.writeOnly && current.Spec[f.key] == kept && ch.planned[f.name] == nil {
			return true
		}
	}
	return false
}

// isLarger reports whether a volume or a disk needs more space than another.
func isLarger(volume, other object) bool {
	size, _ := parseSize(as[string](volume["size"]), 0)
	otherSize, _ := parseSize(as[string](other["size"]), 0)
	return size > otherSize || as[float64](volume["replicas"]) > as[float64](other["replicas"])
}

func (c *client) checkFree(plural, name string) error {
	other, err := c.get(plural, name)
	if other != nil {
		return fmt.Errorf("the name '%s' is in use", name)
	}
	return err
}
