// SPDX-License-Identifier: Apache-2.0

// Errors and warnings for the user.

package main

import (
	"fmt"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

type diagnostics []*tfprotov6.Diagnostic

func (d *diagnostics) warn(summary, format string, args ...any) {
	d.add(tfprotov6.DiagnosticSeverityWarning, summary, fmt.Sprintf(format, args...))
}

func (d *diagnostics) fail(summary, format string, args ...any) {
	d.add(tfprotov6.DiagnosticSeverityError, summary, fmt.Sprintf(format, args...))
}

func (d *diagnostics) add(severity tfprotov6.DiagnosticSeverity, summary, detail string) {
	*d = append(*d, &tfprotov6.Diagnostic{Severity: severity, Summary: summary, Detail: detail})
}

// pointAt makes Terraform quote the source of an attribute with each of d.
func (d diagnostics) pointAt(path *tftypes.AttributePath) {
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

// warn names the object, because Terraform shows only one of the warnings that have the same summary.
func (ch *change) warn(summary, format string, args ...any) {
	ch.diagnostics.warn(fmt.Sprintf("%s (%s '%s')", summary, ch.kind.name, ch.name()), format, args...)
}
