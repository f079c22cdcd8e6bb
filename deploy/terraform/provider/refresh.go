// SPDX-License-Identifier: Apache-2.0

// Updates the state from the cluster.

package main

import (
	"net/http"
	"strings"

	"kedge/rest"
)

// changedOutside replaces a value in the state if the cluster has another one, which it does not reveal.
const changedOutside = "(changed outside Terraform)"

// refresh returns nil if the object no longer exists. applied is its revision after the last apply.
func (k *kind) refresh(c *client, state object, applied string, d *diagnostics) (object, error) {
	current, err := c.get(k.plural(), as[string](state["name"]))
	if current == nil && err == nil {
		return nil, c.checkAccess(state)
	} else if current == nil || current.isDeleting() {
		return nil, err
	}
	if !current.isObjectOf(state) {
		d.warn("Object recreated outside Terraform", "%s '%s' was deleted, and another object now has its name. "+
			"To manage that one, remove this resource from the state and import it.", k.name, current.Name)
		return nil, nil
	}
	state = k.stateOf(current, state)
	if current.Revision.String() != applied && k.spec.hasUnreadable(state) {
		err = k.compareUnreadable(c, state, current, d)
	}
	return state, err
}

func (k *kind) valuesOf(current *resource) object {
	values := as[object](k.spec.fromDocument(current.Spec))
	if f := k.spec.find("project"); f != nil && f.computed {
		values["project"] = current.Project // the spec omits "default"
	}
	return values
}

// stateOf returns the state for current, in the spelling of state.
func (k *kind) stateOf(current *resource, state object) object {
	actual := k.valuesOf(current)
	for _, f := range k.state.fields {
		if f.key == "" {
			actual[f.name] = state[f.name]
		}
	}
	actual["id"], actual["uid"] = current.Name, current.UID
	k.hooks.amendActual(actual, state, current)
	merged := as[object](k.state.merge(actual, state))
	k.hooks.addResults(merged, state, current)
	return merged
}

func (f *field) merge(actual, state any) any {
	switch {
	case actual == kept && (f.writeOnly || !f.isDefault(state)):
		return state
	case actual == nil && f.writeOnly && state == "none": // which removes a password
		return state
	case state != nil && (f.isScalar() || actual == nil) && f.equivalent(actual, state):
		return state
	case actual == nil && !f.computed:
		return f.preset
	case state == nil && f.typ == typeObject && f.key != "" && f.isDefault(actual):
		return nil
	}
	return f.mapChildren(actual, f.align(actual, state), (*field).merge)
}

func (f *field) hasUnreadable(state any) bool {
	for _, child := range f.fields {
		if child.hasUnreadable(as[object](state)[child.name]) {
			return true
		}
	}
	return f.sensitive && state != nil && state != kept && state != changedOutside
}

// compareUnreadable has the cluster compare secrets and cloud-init data with the state, in a dry run.
func (k *kind) compareUnreadable(c *client, state object, current *resource, d *diagnostics) error {
	ch := change{kind: k, prior: state, config: state, planned: state}
	result, err := c.dryRun(ch.params(current))
	if status := rest.StatusOf(err); status >= http.StatusBadRequest && status < http.StatusInternalServerError {
		d.warn("Write-only values not compared", "%s '%s' was modified outside Terraform, and the cluster refused "+
			"the dry run that compares its write-only values: %v", k.name, current.Name, err)
		return nil
	}
	for _, difference := range result.Fields {
		k.spec.markChanged(state, identifier(difference.Field))
	}
	return err
}

func (f *field) markChanged(state object, path string) {
	name, rest, isNested := strings.Cut(path, ".")
	if child := f.find(name); child != nil && isNested {
		child.markChanged(as[object](state[name]), rest)
	} else if child != nil && child.sensitive && state[name] != nil {
		state[name] = changedOutside
	}
}
