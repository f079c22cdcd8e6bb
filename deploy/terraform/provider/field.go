// SPDX-License-Identifier: Apache-2.0

// The tree of fields that describes a resource, and its form in the plugin protocol.

package main

import (
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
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

var scalarTypes = map[fieldType]tftypes.Type{
	typeString: tftypes.String, typeNumber: tftypes.Number, typeBool: tftypes.Bool, typeDynamic: tftypes.DynamicPseudoType,
}

func (f *field) schema() *tfprotov6.Schema {
	return &tfprotov6.Schema{Block: &tfprotov6.SchemaBlock{Attributes: f.attributes(false), Description: f.description}}
}

func (f *field) terraformType() tftypes.Type { return f.schema().ValueType() }

func (f *field) attributes(readOnly bool) []*tfprotov6.SchemaAttribute {
	var result []*tfprotov6.SchemaAttribute
	for _, child := range f.fields {
		result = append(result, child.attribute(readOnly || child.readOnly))
	}
	return result
}

func (f *field) attribute(readOnly bool) *tfprotov6.SchemaAttribute {
	a := &tfprotov6.SchemaAttribute{
		Name:        f.name,
		Description: f.description,
		Required:    !readOnly && f.required,
		Optional:    !readOnly && !f.required,
		Computed:    readOnly || !f.required && (f.computed || f.preset != nil),
		Sensitive:   !readOnly && f.sensitive,
	}
	nest := func(inner *field, mode tfprotov6.SchemaObjectNestingMode) {
		a.NestedType = &tfprotov6.SchemaObject{Attributes: inner.attributes(readOnly), Nesting: mode}
	}
	switch {
	case f.isScalar():
		a.Type = scalarTypes[f.typ]
	case f.typ == typeObject:
		nest(f, tfprotov6.SchemaObjectNestingModeSingle)
	case f.typ == typeList && f.item.isScalar():
		a.Type = tftypes.List{ElementType: scalarTypes[f.item.typ]}
	case f.item.isScalar():
		a.Type = tftypes.Map{ElementType: scalarTypes[f.item.typ]}
	case f.typ == typeList:
		nest(f.item, tfprotov6.SchemaObjectNestingModeList)
	default:
		nest(f.item, tfprotov6.SchemaObjectNestingModeMap)
	}
	return a
}
