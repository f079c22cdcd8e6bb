// SPDX-License-Identifier: Apache-2.0

// The provider block.

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"kedge/rest"
)

var providerSchema = &field{typ: typeObject, fields: []*field{
	{name: "endpoints", typ: typeList, item: &field{typ: typeString},
		description: "the nodes, each as https://HOST:PORT; or KEDGE_ENDPOINTS, separated by commas"},
	{name: "token", typ: typeString, sensitive: true, description: "from kedge user token; or KEDGE_TOKEN"},
	{name: "ca_certificate", typ: typeString,
		description: "PEM certificates to trust instead of the system's; or KEDGE_CA_CERTIFICATE"},
	{name: "client_certificate", typ: typeString, sensitive: true,
		description: "a PEM certificate and its key, such as a file from kedge cert issue; or KEDGE_CLIENT_CERTIFICATE"},
	{name: "tls_server_name", typ: typeString,
		description: "the name to verify instead of each endpoint's host; or KEDGE_TLS_SERVER_NAME"},
	{name: "project", typ: typeString, description: "the default project of new objects; or KEDGE_PROJECT"},
	{name: "retry_timeout", typ: typeString,
		description: "how long to retry while no node or leader responds; or KEDGE_RETRY_TIMEOUT; default 1m"},
	{name: "wait_timeout", typ: typeString,
		description: "how long to wait for a start, stop or deletion; or KEDGE_WAIT_TIMEOUT; default 10m"},
	{name: "wait_for_health", typ: typeBool,
		description: "wait until objects are ready, and fail if they need repair; or KEDGE_WAIT_FOR_HEALTH; default true"},
}}

type settings object

func (s settings) text(name string) string {
	if s[name] != nil {
		return fmt.Sprint(s[name])
	}
	return os.Getenv("KEDGE_" + strings.ToUpper(name))
}

func (s settings) duration(name string, preset time.Duration) (time.Duration, error) {
	if s.text(name) == "" {
		return preset, nil
	} else if duration, ok := parseDuration(s.text(name)); ok {
		return duration, nil
	}
	return 0, fmt.Errorf("%s must be a duration such as 30s or 1h30m", name)
}

func (s settings) endpoints() ([]string, error) {
	var endpoints []string
	if s["endpoints"] == nil {
		endpoints = strings.Fields(strings.ReplaceAll(s.text("endpoints"), ",", " "))
	}
	for _, item := range as[[]any](s["endpoints"]) {
		endpoints = append(endpoints, as[string](item))
	}
	if len(endpoints) == 0 {
		return nil, errors.New(`set endpoints or KEDGE_ENDPOINTS to the nodes, such as "https://10.0.0.1:7443"`)
	}
	return rest.CleanEndpoints(endpoints)
}

func (s settings) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{ServerName: s.text("tls_server_name"), NextProtos: rest.Protocols}
	if ca := s.text("ca_certificate"); ca != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New(`ca_certificate contains no PEM certificate; use file("ca.crt"), not a path`)
		}
	}
	if pem := []byte(s.text("client_certificate")); len(pem) > 0 {
		certificate, err := tls.X509KeyPair(pem, pem)
		if err != nil {
			return nil, fmt.Errorf("client_certificate must contain a PEM certificate and its key: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

var errUnknownSettings = errors.New("the provider block depends on values that are known only after apply; " +
	"apply their resources first, with -target")

func newClient(ctx context.Context, config object) (c *client, err error) {
	if !isKnown(config) {
		return nil, errUnknownSettings
	}
	s := settings(config)
	c = &client{project: s.text("project")}
	c.Client = &rest.Client{Ctx: ctx, Transport: rest.NewTransport(), Token: strings.TrimSpace(s.text("token")), Hints: hints}
	c.waitsForHealth = s.text("wait_for_health") != "false"
	if c.Endpoints, err = s.endpoints(); err != nil {
		return nil, err
	}
	if (c.Token == "") == (s.text("client_certificate") == "") {
		return nil, errors.New("set exactly one of token (KEDGE_TOKEN) and client_certificate (KEDGE_CLIENT_CERTIFICATE)")
	}
	if c.Transport.TLSClientConfig, err = s.tlsConfig(); err != nil {
		return nil, err
	}
	if c.RetryTimeout, err = s.duration("retry_timeout", time.Minute); err != nil {
		return nil, err
	}
	c.WaitTimeout, err = s.duration("wait_timeout", 10*time.Minute)
	return c, err
}
