// SPDX-License-Identifier: Apache-2.0

// Errors and warnings for the user.

package main

import "fmt"

type diagnostics []*diagnostic

func (d *diagnostics) warn(summary, format string, args ...any) {
	*d = append(*d, &diagnostic{severityWarning, summary, fmt.Sprintf(format, args...), nil})
}

func (d *diagnostics) fail(summary, format string, args ...any) {
	*d = append(*d, &diagnostic{severityError, summary, fmt.Sprintf(format, args...), nil})
}

// pointAt makes Terraform quote the source of an attribute with each of d.
func (d diagnostics) pointAt(path *attributePath) {
	for _, each := range d {
		each.Attribute = path
	}
}

// report adds err, unless it is nil.
func (d *diagnostics) report(summary string, err error) {
	if err != nil {
		d.fail(summary, "%v", err)
	}
}
