// SPDX-License-Identifier: Apache-2.0

// Checks single values without a cluster. The cluster checks the rules that span fields.

package main

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

// valueRules are keywords of the JSON Schema.
type valueRules struct {
	Enum             []string
	Pattern          string
	Minimum, Maximum float64
	MaxItems         int
	Step             int64 `json:"x-kedge-step"`
}

func (f *field) validate(path string, value any, d *diagnostics) {
	if value == nil || value == unknown {
		return
	}
	if problem := f.problem(value); problem != "" {
		d.fail("Invalid value", "%s %s.", path, problem)
	}
	f.mapChildren(value, nil, func(child *field, v, _ any) any {
		if child != f.item {
			child.validate(path+"."+child.name, v, d)
		} else if v == nil {
			d.fail("Invalid value", "%s must not contain null.", path)
		} else {
			child.validate(path+"[*]", v, d)
		}
		return nil
	})
}

func (f *field) problem(value any) string {
	r := f.rules
	number, isNumber := value.(float64)
	switch {
	case f.typ == typeNumber && r.Maximum > 0 &&
		(!isNumber || number != math.Trunc(number) || number < r.Minimum || number > r.Maximum):
		return fmt.Sprintf("must be an integer from %.0f to %.0f", r.Minimum, r.Maximum)
	case r.MaxItems > 0 && len(as[[]any](value)) > r.MaxItems:
		return fmt.Sprintf("must have at most %d items", r.MaxItems)
	case r.Enum != nil && !slices.Contains(r.Enum, as[string](value)):
		return "must be one of: " + strings.Join(r.Enum, ", ")
	case r.Pattern == "" || regexp.MustCompile(r.Pattern).MatchString(as[string](value)):
		return ""
	case f.format == formatSize:
		return "must be a size such as 512MiB, 1.5GiB or 10GB"
	case f.format == formatDuration:
		return "must be a duration such as 30s or 1h30m"
	}
	return "must match " + r.Pattern
}
