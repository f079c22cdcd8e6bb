// SPDX-License-Identifier: Apache-2.0

// Derives the fields of each kind from Kedge's JSON Schema.

package main

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

type jsonSchema struct {
	valueRules
	Title, Description, Const string
	Type, Default             any
	Required                  []string
	Properties                map[string]*jsonSchema
	Items                     *jsonSchema
	OneOf, AnyOf              []*jsonSchema
	WriteOnly                 bool

	Format    format `json:"x-kedge-format"`
	Multiline bool   `json:"x-kedge-multiline"`
	Immutable bool   `json:"x-kedge-immutable"`
	Computed  bool   `json:"x-kedge-computed"`
}

type kind struct {
	name  string
	spec  *field // Kedge's fields
	state *field // those and the provider's own
	hooks hooks
}

// reservedNames have a meaning of their own in a resource or data block.
var reservedNames = map[string]bool{
	"connection": true, "count": true, "depends_on": true, "for_each": true, "lifecycle": true, "provider": true,
	"provisioner": true, "id": true, "uid": true, "status": true,
}

var consonantAndY = regexp.MustCompile(`[^aeiou]y$`)

func (k *kind) plural() string {
	if consonantAndY.MatchString(k.name) {
		return strings.TrimSuffix(k.name, "y") + "ies"
	}
	if strings.HasSuffix(k.name, "s") {
		return k.name + "es"
	}
	return k.name + "s"
}

func identifier(key string) string { return strings.ReplaceAll(key, "-", "_") }

func parseKinds(text []byte) ([]*kind, error) {
	var root jsonSchema
	if err := json.Unmarshal(text, &root); err != nil {
		return nil, err
	}
	var kinds []*kind
	for _, schema := range root.OneOf {
		kinds = append(kinds, newKind(schema))
	}
	return kinds, nil
}

func newKind(schema *jsonSchema) *kind {
	k := &kind{name: schema.Properties["kind"].Const}
	delete(schema.Properties, "kind")
	k.spec = newField("", schema)
	k.spec.description = schema.Title
	for _, f := range k.spec.fields {
		if reservedNames[f.name] {
			f.name = "kedge_" + f.name
		}
	}
	k.state = &field{typ: typeObject, description: schema.Title, fields: append([]*field{
		{name: "id", typ: typeString, readOnly: true, description: "the name"},
		{name: "uid", typ: typeNumber, readOnly: true, description: "distinguishes objects that reuse a name"},
	}, k.spec.fields...)}
	k.hooks = hooksFor(k.name)
	k.hooks.amendSchema(k.state)
	return k
}

func newField(key string, s *jsonSchema) *field {
	f := &field{
		name: identifier(key), key: key, description: s.Description, typ: typeString, format: s.Format,
		rules: s.valueRules, computed: s.Computed && !s.WriteOnly, immutable: s.Immutable, writeOnly: s.WriteOnly,
		sensitive: s.WriteOnly || s.Format == formatFile,
	}
	switch {
	case s.AnyOf != nil:
		f.setKeyedItems(s.AnyOf[1].Items)
	case s.Items != nil:
		f.setItems(s.Items)
	case s.Properties != nil:
		f.setProperties(s)
	case s.Type == "object":
		f.typ, f.item = typeMap, &field{typ: typeString}
	case s.Type == "boolean":
		f.typ, f.preset = typeBool, false
	case s.Type == "integer":
		f.typ = typeNumber
	case s.Multiline:
		f.format = formatLines
	case s.Format == formatFile && key != "source": // only the command line uploads the files of containers
		f.description = "the content of the file " + key
	}
	if s.Default != nil {
		f.preset = f.fromDocument(s.Default)
	}
	return f
}

func (f *field) setProperties(s *jsonSchema) {
	f.typ = typeObject
	for key, property := range s.Properties {
		child := newField(key, property)
		child.required = slices.Contains(s.Required, key)
		f.fields = append(f.fields, child)
	}
	slices.SortFunc(f.fields, func(a, b *field) int { return strings.Compare(a.name, b.name) })
}

// setItems chooses one form for items that can be a mapping or a scalar: the scalar, if there is only one field.
func (f *field) setItems(items *jsonSchema) {
	hasShortForm := items.AnyOf != nil
	if hasShortForm {
		items = items.AnyOf[0]
	}
	f.typ, f.item = typeList, newField("", items)
	if hasShortForm && len(f.item.fields) == 1 {
		f.item = f.item.fields[0]
		f.itemKey = f.item.key
	} else if len(items.Required) > 0 {
		f.itemKey = items.Required[0]
	}
}

// setKeyedItems makes a map of a list that can also be written as a mapping from its first field to the others.
func (f *field) setKeyedItems(items *jsonSchema) {
	f.itemKey = items.Required[0]
	delete(items.Properties, f.itemKey)
	f.typ, f.item = typeMap, newField("", items)
}
