// SPDX-License-Identifier: Apache-2.0

// Embeds the schema that build.sh generates. The build tag lets editors and `go vet` work without that file.

//go:build schema

package main

import _ "embed"

//go:embed schema.json
var embeddedSchema []byte

func init() { schemaJSON = embeddedSchema }
