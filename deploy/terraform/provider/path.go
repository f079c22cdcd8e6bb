// SPDX-License-Identifier: Apache-2.0

// Finds the attribute that a diagnostic is about.

package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"kedge/rest"
)

func (f *field) holdsSensitive(value any) bool {
	found := f.sensitive && value != nil
	f.mapChildren(value, nil, func(child *field, v, _ any) any {
		found = found || child.holdsSensitive(v)
		return nil
	})
	return found
}

// attributeAt converts a path in Kedge's document. It ends at an attribute of the resource or at an item of that,
// because OpenTofu finds nothing deeper in the source. It is nil if config omits the attribute, or if quoting its
// source could show a sensitive value.
func (f *field) attributeAt(path string, config object) *tftypes.AttributePath {
	steps := strings.Split(path+".", ".")
	for _, child := range f.fields {
		value := config[child.name]
		if child.key == "" || child.key != steps[0] || value == nil || child.holdsSensitive(value) {
			continue
		}
		result := tftypes.NewAttributePath().WithAttributeName(child.name)
		if index, err := strconv.Atoi(steps[1]); err == nil && index < len(as[[]any](value)) {
			return result.WithElementKeyInt(index)
		}
		return result
	}
	return nil
}

// refusedAttribute returns the part of the configuration that the cluster names in err, or nil.
func (ch *change) refusedAttribute(err error) *tftypes.AttributePath {
	return ch.kind.spec.attributeAt(refusedField(err), ch.config)
}

func refusedField(err error) string {
	var failure *rest.Error
	if !errors.As(err, &failure) {
		return ""
	}
	return failure.Field
}
