// SPDX-License-Identifier: Apache-2.0

// Plans a change from the configuration and the refreshed state, without contacting the cluster.

package main

// change is one resource's transition. prior is nil for a creation; config and planned are nil for a deletion.
type change struct {
	diagnostics
	kind                   *kind
	prior, config, planned object
	replace                []string  // the attributes that force a replacement
	oldDisk                *resource // the system disk that the apply has replaced
}

func (ch *change) name() string {
	if ch.prior != nil {
		return as[string](ch.prior["name"])
	}
	return as[string](ch.planned["name"])
}

// destroysPrior reports whether the plan deletes or replaces the object.
func (ch *change) destroysPrior() bool {
	return ch.prior != nil && (ch.planned == nil || len(ch.replace) > 0)
}

func (ch *change) plan() {
	root := ch.kind.state
	if ch.config != nil {
		ch.planned = as[object](root.respell(root.planObject(ch.config, ch.prior), ch.prior))
	}
	if ch.config != nil && ch.prior != nil {
		for _, f := range root.fields {
			if f.changesImmutable(ch.planned[f.name], ch.prior[f.name]) {
				ch.replace = append(ch.replace, f.name)
			}
		}
	}
	ch.kind.hooks.amendPlan(ch)
	if ch.destroysPrior() && ch.prior["protect"] == true {
		ch.fail("Protected object", "%s '%s' is protected. Apply protect = false first.", ch.kind.name, ch.name())
	}
}

func (f *field) planObject(config, prior object) object {
	planned := object{}
	for _, child := range f.fields {
		switch name := child.name; {
		case config[name] != nil:
			planned[name] = child.planValue(config[name], prior[name])
		case !child.computed && !child.readOnly:
			planned[name] = child.preset
		case prior == nil:
			planned[name] = unknown
		default:
			planned[name] = prior[name]
		}
	}
	return planned
}

func (f *field) planValue(config, prior any) any {
	if fields, ok := config.(object); ok && f.typ == typeObject {
		return f.planObject(fields, as[object](prior))
	}
	return f.mapChildren(config, f.align(config, prior), (*field).planValue)
}

// align reorders the list prior so that its items correspond to those of value. A NIC thus keeps its slot when the one
// before it is removed. Values other than lists of objects with a key are returned unchanged.
func (f *field) align(value, prior any) any {
	if f.typ != typeList || f.item.isScalar() || f.itemKey == "" {
		return prior
	}
	key := identifier(f.itemKey)
	unmatched := append([]any{}, as[[]any](prior)...)
	aligned := make([]any, len(as[[]any](value)))
	for i, item := range as[[]any](value) {
		id, hasID := as[object](item)[key].(string)
		if !hasID {
			break // this item could match any of the rest
		}
		for j, candidate := range unmatched {
			if as[object](candidate)[key] == id {
				aligned[i], unmatched[j] = candidate, nil
				break
			}
		}
	}
	return aligned
}

// changesImmutable ignores the items of lists, which can be added and removed.
func (f *field) changesImmutable(planned, prior any) bool {
	if f.immutable {
		return !f.equivalent(planned, prior)
	}
	for _, child := range f.fields {
		if child.changesImmutable(as[object](planned)[child.name], as[object](prior)[child.name]) {
			return true
		}
	}
	return false
}
