// SPDX-License-Identifier: Apache-2.0

// A fuzzer for the parser of ranges. test_kube_parsers.py runs it.

package main

import (
	"fmt"
	"testing"
)

func FuzzRange(f *testing.F) {
	for _, seed := range []string{"10.0.0.1", "10.0.0.9/29", "0.0.0.0/0", "10.0.0.1-10.0.1.0", "::1/128"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if r, ok := parseRange(text); ok {
			if again, ok := parseRange(fmt.Sprint(r.first, "-", r.last)); !ok || again != r {
				t.Errorf("%q gives %v, which is no valid range", text, r)
			}
		}
	})
}
