// SPDX-License-Identifier: Apache-2.0

// Writes the schema as documentation, in the layout of the Terraform and OpenTofu registries.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const providerIntroduction = "Manages the resources of a Kedge cluster through its REST API.\n\n" +
	"## Example Usage\n\n```terraform\n" + `terraform {
  required_providers {
    kedge = {
      source = "` + address + `"
    }
  }
}

provider "kedge" {
  endpoints      = ["https://10.0.0.1:7443", "https://10.0.0.2:7443"]
  ca_certificate = file("ca.crt")
}
` + "```"

func (s *server) writeDocs(directory string) error {
	var errs []error
	write := func(path, title, summary, introduction string, schema *field) {
		path = filepath.Join(directory, path)
		text := fmt.Sprintf("---\npage_title: %q\ndescription: %q\n---\n\n# %[1]s\n\n%[3]s\n\n## Schema\n%s",
			title, summary, introduction, schema.markdown("", false))
		errs = append(errs, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	write("index.md", "Kedge Provider", "Manages a Kedge cluster", providerIntroduction, providerSchema)
	for name, k := range s.kinds {
		introduction := fmt.Sprintf("%s\n\nImport an object by its name: `terraform import %s.example NAME`",
			k.state.description, name)
		write("resources/"+strings.TrimPrefix(name, "kedge_")+".md", name+" (Resource)", k.state.description,
			introduction, k.state)
	}
	for name, source := range s.sources {
		write("data-sources/"+strings.TrimPrefix(name, "kedge_")+".md", name+" (Data Source)",
			source.schema.description, source.schema.description, source.schema)
	}
	return errors.Join(errs...)
}

// markdown lists the attributes of the object f, and then those of the objects in it.
func (f *field) markdown(prefix string, readOnly bool) string {
	var own, nested strings.Builder
	groups := map[string]string{}
	fields := slices.SortedFunc(slices.Values(f.fields), func(a, b *field) int { return strings.Compare(a.name, b.name) })
	for _, child := range fields {
		group, isOutput := "Optional", readOnly || child.readOnly
		if isOutput {
			group = "Read-Only"
		} else if child.required {
			group = "Required"
		}
		line, inner, path := child.summary(isOutput), child, prefix+child.name
		if child.item != nil {
			inner = child.item
		}
		if inner.typ == typeObject {
			anchor := "nestedatt--" + strings.ReplaceAll(path, ".", "--")
			line += fmt.Sprintf(" (see [below for nested schema](#%s))", anchor)
			fmt.Fprintf(&nested, "\n<a id=%q></a>\n### Nested Schema for `%s`\n%s", anchor, path,
				inner.markdown(path+".", isOutput))
		}
		groups[group] += line + "\n"
	}
	heading := "\n### %s\n\n%s"
	if prefix != "" {
		heading = "\n%s:\n\n%s"
	}
	for _, group := range []string{"Required", "Optional", "Read-Only"} {
		if groups[group] != "" {
			fmt.Fprintf(&own, heading, group, groups[group])
		}
	}
	return own.String() + nested.String()
}

func (f *field) summary(isOutput bool) string {
	typ, notes := string(f.typ), []string{f.description}
	if f.item != nil {
		typ += " of " + string(f.item.typ)
	}
	if f.sensitive && !isOutput {
		typ += ", sensitive"
	}
	if f.rules.Enum != nil {
		notes = append(notes, "one of `"+strings.Join(f.rules.Enum, "`, `")+"`")
	}
	if preset, err := json.Marshal(f.preset); err == nil && f.preset != nil && !f.computed && !isOutput {
		notes = append(notes, fmt.Sprintf("default `%s`", preset))
	}
	return fmt.Sprintf("- `%s` (%s) %s", f.name, typ, strings.Join(notes, "; "))
}
