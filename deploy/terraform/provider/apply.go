// SPDX-License-Identifier: Apache-2.0

// Performs a planned change.

package main

import (
	"errors"
	"fmt"
)

var errGone = errors.New("the object was deleted or recreated after the plan was made; plan again")

// destroy succeeds if the object no longer exists, and leaves another one of the same name alone.
func (ch *change) destroy(c *client, private []byte) error {
	current, err := c.get(ch.kind.plural(), ch.name())
	if current == nil && err == nil {
		return c.checkAccess(ch.prior)
	} else if !current.isObjectOf(ch.prior) {
		return err
	}
	successor, err := ch.kind.unpackSuccessor(private)
	if successor != nil && err == nil {
		err = ch.checkSuccessor(c, successor, current)
	}
	if err != nil {
		return fmt.Errorf("it is left unchanged, because its replacement could not be created: %v\n\nIf other resources "+
			"of this plan remove the obstacle, apply them first, with -target. If the obstacle is the object "+
			"itself, such as its share of a quota, remove it first, with destroy -target", err)
	}
	return ch.kind.hooks.delete(c, ch, current)
}

// put creates or updates the object. The state is valid even with an error: Terraform must track what exists.
func (ch *change) put(c *client) (state object, revision string, err error) {
	if ch.renames() {
		if err := ch.rename(c); err != nil {
			return ch.prior, "", err
		}
	}
	if err := ch.submit(c); err != nil {
		return ch.prior, "", err
	}
	state = as[object](resolve(ch.planned, nil))
	current, err := c.get(ch.kind.plural(), ch.name())
	if err != nil {
		return state, "", err
	} else if current == nil {
		return state, "", errGone
	}
	if c.waitsForHealth {
		err = ch.awaitHealth(c)
	}
	if err == nil {
		err = ch.kind.hooks.awaitReady(c, ch)
	}
	revision = current.Revision.String()
	if ready, _ := c.get(ch.kind.plural(), ch.name()); ready != nil && ready.UID == current.UID {
		current = ready // for the results, such as addresses
	}
	return as[object](resolve(ch.planned, ch.kind.stateOf(current, state))), revision, err
}

func (ch *change) submit(c *client) error {
	current, err := c.get(ch.kind.plural(), ch.name())
	switch {
	case err != nil:
		return err
	case current.isDeleting():
		return errors.New("an object of this name is still being deleted, possibly on a node that is down " +
			"(kedge status); apply again later, or choose another name")
	case ch.prior == nil && current != nil:
		return fmt.Errorf("the object already exists; choose another name, or import it: tofu import ADDRESS %s",
			ch.name())
	case ch.prior != nil && !current.isObjectOf(ch.prior):
		return errGone
	}
	p := ch.params(current)
	ch.addDefaultProject(c, p)
	result, err := ch.kind.hooks.apply(c, ch, p)
	// A plan cannot know the volumes of an image that no node has pulled yet.
	for _, e := range result.Effects {
		if e.Effect == "warning" {
			ch.warn("Check the definition", "%s %s %s", e.Kind, e.Name, e.Text)
		} else if e.Effect == "move" && e.Kind == "volume" && p.LeftoverDisks == "set-aside" {
			ch.warn("A deleted VM's disk was set aside", "Volume '%s' %s (kedge volume ls).", e.Name, e.Text)
		}
	}
	if result.Restart && ch.planned["auto_restart"] != true {
		ch.warn("Restart required", "Some changes take effect at the next start: kedge vm restart %s", ch.name())
	}
	return err
}

func (ch *change) addDefaultProject(c *client, p *applyParams) {
	if ch.planned["project"] == unknown && c.project != "" {
		p.Documents[0]["project"] = c.project
	}
}

// params returns a request that applies only while the object is still current, or absent if that is nil.
func (ch *change) params(current *resource) *applyParams {
	p := newApplyParams(ch.kind, ch.planned, ch.config)
	p.Preconditions = []object{{"kind": ch.kind.name, "name": ch.name(), "revision": 0}}
	if current != nil {
		p.Preconditions[0]["revision"] = current.Revision
		ch.keepUnmanaged(p.Documents[0], current.Spec)
	}
	if ch.kind.name == "vm" && ch.changesImage() {
		p.SystemDisks = "keep"
	}
	ch.kind.hooks.amendDocument(p, ch.planned, current)
	return p
}

// keepUnmanaged preserves what the configuration leaves to others, such as a user's password or whether a VM runs.
func (ch *change) keepUnmanaged(document, current object) {
	for _, f := range ch.kind.spec.fields {
		if f.computed && ch.config[f.name] == nil {
			delete(document, f.key)
		}
		if f.writeOnly && current[f.key] == kept && ch.prior[f.name] == nil && ch.planned[f.name] == nil {
			document[f.key] = kept
		}
		if f.key == "password-hash" && ch.prior[f.name] != nil && ch.planned[f.name] == nil {
			document[f.key] = "none" // omitting it would keep the password
		}
	}
	ch.kind.spec.keepNewerFields(document, current)
}
