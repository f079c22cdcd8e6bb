// SPDX-License-Identifier: Apache-2.0

// Data sources. Only they have live status, such as the node of a VM, so a failover never changes a resource.

package main

import "kedge/rest"

type dataSource struct {
	schema *field
	read   func(c *client, config object) (object, error)
}

func newDataSources(kinds []*kind) map[string]dataSource {
	sources := map[string]dataSource{
		"kedge_nodes":  inventorySource("nodes"),
		"kedge_images": inventorySource("images"),
	}
	for _, k := range kinds {
		sources["kedge_"+identifier(k.name)] = objectSource(k)
		sources["kedge_"+identifier(k.plural())] = namesSource(k)
	}
	return sources
}

func objectSource(k *kind) dataSource {
	schema := &field{typ: typeObject, description: k.spec.description, fields: []*field{
		{name: "status", typ: typeDynamic, readOnly: true, description: "the live status, as in the REST API"},
	}}
	for _, f := range k.spec.fields {
		output := *f
		output.readOnly = f.name != "name"
		schema.fields = append(schema.fields, &output)
	}
	return dataSource{schema, func(c *client, config object) (object, error) {
		var current resource
		if err := c.Read(rest.Path(k.plural(), as[string](config["name"])), &current); err != nil {
			return nil, err
		}
		values := k.valuesOf(&current)
		values["status"] = current.Status
		return values, nil
	}}
}

func namesSource(k *kind) dataSource {
	schema := &field{typ: typeObject, description: "the names of the " + k.plural(), fields: []*field{
		{name: "labels", typ: typeMap, item: &field{typ: typeString}, description: "only objects with all these labels"},
		{name: "project", typ: typeString, description: "only objects of this project"},
		{name: "names", typ: typeList, item: &field{typ: typeString}, readOnly: true, description: "sorted"},
	}}
	return dataSource{schema, func(c *client, config object) (object, error) {
		all, err := c.list(k.plural())
		names := []any{}
		for _, r := range all {
			if r.matches(config) {
				names = append(names, r.Name)
			}
		}
		config["names"] = names
		return config, err
	}}
}

func (r *resource) matches(filter object) bool {
	for key, value := range as[object](filter["labels"]) {
		if as[object](r.Spec["labels"])[key] != value {
			return false
		}
	}
	return filter["project"] == nil || filter["project"] == r.Project
}

// inventorySource lists objects that are not a resource kind.
func inventorySource(plural string) dataSource {
	schema := &field{typ: typeObject, description: "the " + plural + " of the cluster", fields: []*field{
		{name: plural, typ: typeDynamic, readOnly: true, description: "by name, as in GET /v1/" + plural},
	}}
	return dataSource{schema, func(c *client, _ object) (object, error) {
		response, byName := object{}, object{}
		err := c.Read("/v1/"+plural, &response)
		for _, item := range as[[]any](response[plural]) {
			byName[as[string](as[object](item)["name"])] = item
		}
		return object{plural: byName}, err
	}}
}
