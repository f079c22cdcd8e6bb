// SPDX-License-Identifier: Apache-2.0

// Command terraform-provider-kedge manages Kedge's resources from OpenTofu or Terraform, through the REST API.
// See docs/decisions/0080-terraform-provider.md for its design.
package main

import (
	"flag"
	"log"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6/tf6server"
)

const address = "kedge.invalid/kedge/kedge"

// schemaJSON is the output of `kedge schema`; see embed.go.
var schemaJSON []byte

func main() {
	docs := flag.String("docs", "", "write the documentation into this `directory`, and exit")
	flag.Parse()
	kinds, err := parseKinds(schemaJSON)
	if err != nil {
		log.Fatalf("invalid embedded schema: %v; build the provider with deploy/terraform/build.sh", err)
	}
	s := newServer(kinds)
	if *docs != "" {
		err = s.writeDocs(*docs)
	} else {
		err = tf6server.Serve(address, func() tfprotov6.ProviderServer { return s })
	}
	if err != nil {
		log.Fatal(err)
	}
}
