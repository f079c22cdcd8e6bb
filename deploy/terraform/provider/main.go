// SPDX-License-Identifier: Apache-2.0

// Command terraform-provider-kedge manages Kedge's resources from OpenTofu or Terraform, through the REST API.
// See docs/decisions/0080-terraform-provider.md for its design.
package main

import (
	"context"
	"errors"
	"log"

	"github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"
)

// schemaJSON is the output of `kedge schema`; see embed.go.
var schemaJSON []byte

type grpcPlugin struct {
	plugin.NetRPCUnsupportedPlugin
	server *server
}

func (p *grpcPlugin) GRPCServer(_ *plugin.GRPCBroker, s *grpc.Server) error {
	s.RegisterService(p.server.service(), p.server)
	return nil
}

func (p *grpcPlugin) GRPCClient(context.Context, *plugin.GRPCBroker, *grpc.ClientConn) (any, error) {
	return nil, errors.New("the provider is only a server")
}

func main() {
	kinds, err := parseKinds(schemaJSON)
	if err != nil {
		log.Fatalf("invalid embedded schema: %v; build the provider with deploy/terraform/build.sh", err)
	}
	plugin.Serve(&plugin.ServeConfig{
		HandshakeConfig: plugin.HandshakeConfig{
			ProtocolVersion:  6,
			MagicCookieKey:   "TF_PLUGIN_MAGIC_COOKIE",
			MagicCookieValue: "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2",
		},
		Plugins:    plugin.PluginSet{"provider": &grpcPlugin{server: newServer(kinds)}},
		GRPCServer: plugin.DefaultGRPCServer,
	})
}
