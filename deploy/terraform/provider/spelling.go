// SPDX-License-Identifier: Apache-2.0

// Decides whether two values mean the same to Kedge, so that a spelling or a default is never a change.

package main

import (
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// format is the syntax of a string. The default is one line of text.
type format string

const (
	formatSize     format = "size"
	formatDuration format = "duration"
	formatFile     format = "path"   // a path in Kedge's documents; the attribute has the file's content
	formatUpload   format = "upload" // the path of a local file
	formatLines    format = "lines"
	formatMAC      format = "mac"
	formatIP       format = "ip"
)

var (
	sizeSyntax     = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *(?:([kmgt])(ib?|b)?|b)?$`)
	durationSyntax = regexp.MustCompile(`^(?:([0-9]+)d)?(.*)$`)
	oneLine        = strings.NewReplacer("\n", " ", "\t", " ")
)

// parseSize follows proto/resource/size.c, and rounds up to a multiple of step.
func parseSize(text string, step int64) (int64, bool) {
	match := sizeSyntax.FindStringSubmatch(strings.ToLower(text))
	if match == nil {
		return 0, false
	}
	size, ok := new(big.Rat).SetString(match[1])
	if !ok {
		return 0, false
	}
	base := big.NewRat(1024, 1)
	if match[3] == "b" {
		base = big.NewRat(1000, 1)
	}
	for power := strings.Index(" kmgt", match[2]); power > 0; power-- {
		size.Mul(size, base)
	}
	if step == 0 {
		step = 1
	}
	size.Quo(size, big.NewRat(step, 1))
	bytes := new(big.Int).Quo(size.Num(), size.Denom())
	if !size.IsInt() {
		bytes.Add(bytes, big.NewInt(1))
	}
	bytes.Mul(bytes, big.NewInt(step))
	return bytes.Int64(), bytes.IsInt64()
}

func sizeText(bytes int64) string {
	units := []string{"", "KiB", "MiB", "GiB", "TiB"}
	for bytes > 0 && bytes%1024 == 0 && len(units) > 1 {
		bytes, units = bytes/1024, units[1:]
	}
	return fmt.Sprint(bytes, units[0])
}

func parseDuration(text string) (time.Duration, bool) {
	match := durationSyntax.FindStringSubmatch(text)
	if match == nil {
		return 0, false
	}
	days, daysErr := strconv.ParseUint("0"+match[1], 10, 16)
	duration, err := time.ParseDuration(fmt.Sprintf("%dh%s", 24*days, match[2]))
	return duration, daysErr == nil && err == nil
}

func (f *field) canonicalText(text string) any {
	switch f.format {
	case formatSize:
		if bytes, ok := parseSize(text, f.rules.Step); ok {
			return bytes
		}
	case formatDuration:
		if duration, ok := parseDuration(text); ok {
			return duration
		}
	case formatIP:
		if address, err := netip.ParseAddr(text); err == nil {
			return address.String()
		} else if prefix, err := netip.ParsePrefix(text); err == nil {
			return prefix.String()
		}
	case formatMAC:
		text = strings.ToLower(strings.ReplaceAll(text, "-", ":"))
	case "":
		text = oneLine.Replace(strings.TrimRight(text, "\n"))
	}
	if text == "" {
		return nil
	}
	return text
}

// canonical returns a form for comparisons, in which defaults are filled in and empty values are nil.
func (f *field) canonical(value any) any {
	if value == nil && f.typ == typeObject {
		value = object{}
	} else if value == nil {
		value = f.preset
	}
	if text, ok := value.(string); ok {
		return f.canonicalText(text)
	}
	if f.item != nil && value != unknown && len(as[[]any](value))+len(as[object](value)) == 0 {
		return nil
	}
	return f.mapChildren(value, nil, func(child *field, v, _ any) any { return child.canonical(v) })
}

func (f *field) equivalent(a, b any) bool { return reflect.DeepEqual(f.canonical(a), f.canonical(b)) }

func (f *field) isDefault(value any) bool { return f.equivalent(value, nil) }

// respell returns value with the spelling of prior wherever both are set and equivalent.
func (f *field) respell(value, prior any) any {
	if f.typ == typeObject || f.item != nil && !f.item.isScalar() {
		return f.mapChildren(value, prior, (*field).respell)
	}
	if value != nil && prior != nil && f.equivalent(value, prior) {
		return prior
	}
	return value
}
