// SPDX-License-Identifier: Apache-2.0

// The tree of fields that describes a resource, and its form in the plugin protocol.

package main

import (
	"encoding/json"
	"strings"
)

type fieldType string

const (
	typeString  fieldType = "string"
	typeNumber  fieldType = "number"
	typeBool    fieldType = "bool"
	typeDynamic fieldType = "dynamic"
	typeObject  fieldType = "object"
	typeList    fieldType = "list"
	typeMap     fieldType = "map"
)

type field struct {
	name        string // in Terraform
	key         string // in Kedge's documents; empty if only the provider has the field
	description string
	typ         fieldType
	format      format
	rules       valueRules
	preset      any

	fields  []*field // of an object
	item    *field   // of a list or map
	itemKey string   // the key that identifies an item in Kedge's list

	required  bool
	computed  bool // if omitted, the cluster chooses a value or keeps the current one
	readOnly  bool
	immutable bool
	writeOnly bool
	sensitive bool
	sticky    bool // the cluster keeps an omitted value, so removing it requires an empty one
}

// find returns the descendant with a path such as "disks.size", or nil.
func (f *field) find(path string) *field {
	if f.item != nil {
		f = f.item
	}
	name, rest, isNested := strings.Cut(path, ".")
	for _, child := range f.fields {
		if child.name == name && isNested {
			return child.find(rest)
		} else if child.name == name {
			return child
		}
	}
	return nil
}

func (f *field) isScalar() bool { return f.typ != typeObject && f.item == nil }

// mapChildren returns value with visit applied to each field or item. visit also receives the counterpart in other.
// Scalars, null and unknown are returned unchanged.
func (f *field) mapChildren(value, other any, visit func(child *field, value, other any) any) any {
	switch children := value.(type) {
	case []any:
		result := []any{}
		for i, item := range children {
			result = append(result, visit(f.item, item, itemAt(other, i)))
		}
		return result
	case object:
		result := object{}
		for _, child := range f.fields {
			result[child.name] = visit(child, children[child.name], as[object](other)[child.name])
		}
		if f.typ == typeMap {
			for key, item := range children {
				result[key] = visit(f.item, item, as[object](other)[key])
			}
		}
		return result
	}
	return value
}

// conform adds missing attributes as null, and drops those that f does not have.
func (f *field) conform(value any) any {
	return f.mapChildren(value, nil, func(child *field, v, _ any) any { return child.conform(v) })
}

func (f *field) blockSchema() *blockSchema {
	return &blockSchema{&block{Attributes: f.attributes(false), Description: f.description}}
}

func (f *field) attributes(readOnly bool) []*attribute {
	var result []*attribute
	for _, child := range f.fields {
		result = append(result, child.attribute(readOnly || child.readOnly))
	}
	return result
}

func (f *field) attribute(readOnly bool) *attribute {
	a := &attribute{
		Name:        f.name,
		Description: f.description,
		Required:    !readOnly && f.required,
		Optional:    !readOnly && !f.required,
		Computed:    readOnly || !f.required && (f.computed || f.preset != nil),
		Sensitive:   !readOnly && f.sensitive,
	}
	switch {
	case f.isScalar():
		a.Type = must(json.Marshal(f.typ))
	case f.typ == typeObject:
		a.Nested = &nestedType{f.attributes(readOnly), nestingSingle}
	case f.item.isScalar():
		a.Type = must(json.Marshal([]fieldType{f.typ, f.item.typ}))
	case f.typ == typeList:
		a.Nested = &nestedType{f.item.attributes(readOnly), nestingList}
	default:
		a.Nested = &nestedType{f.item.attributes(readOnly), nestingMap}
	}
	return a
}
