// SPDX-License-Identifier: Apache-2.0

// Errors and warnings for the user.

package main

import "fmt"

type diagnostics []*diagnostic

func (d *diagnostics) warn(summary, format string, args ...any) {
	*d = append(*d, &diagnostic{severityWarning, summary, fmt.Sprintf(format, args...)})
}

func (d *diagnostics) fail(summary, format string, args ...any) {
	*d = append(*d, &diagnostic{severityError, summary, fmt.Sprintf(format, args...)})
}

// report adds err, unless it is nil.
func (d *diagnostics) report(summary string, err error) {
	if err != nil {
		d.fail(summary, "%v", err)
	}
}
