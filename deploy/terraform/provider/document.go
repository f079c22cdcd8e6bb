// SPDX-License-Identifier: Apache-2.0

// Converts between Terraform's values and Kedge's documents.

package main

import "fmt"

// kept stands for a stored value that the API does not return. In a request, it leaves that value unchanged.
const kept = "(kept)"

// applyParams are the parameters of POST /v1/apply.
type applyParams struct {
	Documents     []object          `json:"documents"`
	Files         map[string]string `json:"files,omitempty"`
	Digests       map[string]string `json:"digests,omitempty"`
	Preconditions []object          `json:"preconditions,omitempty"`
	DryRun        bool              `json:"dry_run"`
	Prefetch      bool              `json:"prefetch,omitempty"`
	SystemDisks   string            `json:"system_disks,omitempty"`
	LeftoverDisks string            `json:"leftover_disks,omitempty"`
	Replaces      *predecessor      `json:"replaces,omitempty"`
}

func (f *field) fromDocument(value any) any {
	switch {
	case value == nil:
		return nil
	case f.format == formatSize:
		return sizeText(int64(as[float64](value)))
	case f.typ == typeObject:
		result := object{}
		for _, child := range f.fields {
			result[child.name] = child.fromDocument(as[object](value)[child.key])
		}
		return result
	case f.typ == typeMap && f.itemKey != "":
		result := object{}
		for _, item := range as[[]any](value) {
			result[as[string](as[object](item)[f.itemKey])] = f.item.fromDocument(item)
		}
		return result
	case f.typ == typeList:
		result := []any{}
		for _, item := range as[[]any](value) {
			if mapping, ok := item.(object); ok && f.item.isScalar() {
				item = mapping[f.itemKey]
			}
			result = append(result, f.item.fromDocument(item))
		}
		return result
	}
	return value
}

// newApplyParams takes the values from planned, because config does not reflect ignore_changes.
func newApplyParams(k *kind, planned, config object) *applyParams {
	p := &applyParams{Files: map[string]string{}, Digests: map[string]string{}}
	document := as[object](p.convert(k.spec, planned, config))
	document["kind"] = k.name
	document["where"] = "kedge_" + identifier(k.name)
	p.Documents = []object{document}
	return p
}

// convert returns nil for a value that the document omits.
func (p *applyParams) convert(f *field, value, config any) any {
	switch {
	case value == nil && f.sticky:
		return map[fieldType]any{typeString: "", typeList: []any{}, typeMap: object{}}[f.typ]
	case value == nil, value == unknown, config == nil && f.preset != nil && f.isDefault(value):
		return nil
	case f.sensitive && value == changedOutside: // planned because of ignore_changes
		return kept
	case f.format == formatFile && value != kept:
		path := fmt.Sprint(f.key, "-", len(p.Files))
		p.Files[path] = as[string](value)
		return path
	}
	converted := f.mapChildren(value, config, p.convert)
	if f.typ != typeObject {
		return converted
	}
	document := object{}
	for _, child := range f.fields {
		if v := as[object](converted)[child.name]; v != nil {
			document[child.key] = v
		}
	}
	return document
}

// keepNewerFields copies the fields that only a newer cluster has from current, because omitting them would reset
// them. It does not descend into lists.
func (f *field) keepNewerFields(document, current object) {
	known := map[string]*field{}
	for _, child := range f.fields {
		known[child.key] = child
	}
	for key, value := range current {
		if child := known[key]; child == nil {
			document[key] = value
		} else if group, ok := document[key].(object); ok && child.typ == typeObject {
			child.keepNewerFields(group, as[object](value))
		}
	}
}
