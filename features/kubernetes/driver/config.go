// SPDX-License-Identifier: Apache-2.0

// The controller's settings: variables from controller.conf or the chart's ConfigMap, and files with credentials.

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	restclient "k8s.io/client-go/rest"

	"kedge/rest"
)

// Kedge's node may have failed while the connection was idle. A standby takes over after leaseDuration.
const kedgeResponseTimeout = 10 * time.Second

type config struct {
	directory, project      string
	workers                 map[string]string // the labels of the load balancers' backends
	addresses               []addressRange    // if empty, those of the project
	network, backendNetwork string
	servesEveryService      bool // also those without a loadBalancerClass
	metricsAddress          string
}

func listSetting(name string) []string {
	return strings.Fields(strings.ReplaceAll(os.Getenv(name), ",", " "))
}

func readConfig(directory string) (c config, err error) {
	c = config{directory: directory, project: os.Getenv("KEDGE_PROJECT"), workers: map[string]string{},
		network: os.Getenv("KEDGE_NETWORK"), backendNetwork: os.Getenv("KEDGE_BACKEND_NETWORK"), servesEveryService: true,
		metricsAddress: os.Getenv("KEDGE_METRICS_ADDRESS")}
	if c.project == "" {
		return c, errors.New("set KEDGE_PROJECT to the project of the workers")
	}
	for _, label := range listSetting("KEDGE_WORKERS") {
		name, value, isPair := strings.Cut(label, "=")
		if !isPair {
			return c, fmt.Errorf("KEDGE_WORKERS: '%s' is not a label such as vm-set=k8s-worker", label)
		}
		c.workers[name] = value
	}
	if text := os.Getenv("KEDGE_DEFAULT_LOAD_BALANCER"); text != "" {
		if c.servesEveryService, err = strconv.ParseBool(text); err != nil {
			return c, fmt.Errorf("KEDGE_DEFAULT_LOAD_BALANCER must be true or false, not '%s'", text)
		}
	}
	if c.addresses, err = parseRanges(listSetting("KEDGE_ADDRESSES")); err != nil {
		return c, fmt.Errorf("KEDGE_ADDRESSES: %w", err)
	}
	return c, nil
}

func (c *config) path(name string) string { return filepath.Join(c.directory, name) }

// token reads its file each time, so that replacing a token needs no restart.
func (c *config) token(name string) (string, error) {
	content, err := os.ReadFile(c.path(name))
	return strings.TrimSpace(string(content)), err
}

func (c *config) transport(caFile, serverName string) (*http.Transport, error) {
	pem, err := os.ReadFile(c.path(caFile))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.path(caFile))
	}
	transport := rest.NewTransport()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots, ServerName: serverName, NextProtos: rest.Protocols}
	transport.ResponseHeaderTimeout = kedgeResponseTimeout
	return transport, nil
}

// kedgeClient tries each endpoint once, because the next pass repeats what has failed.
func (c *config) kedgeClient() (*rest.Client, error) {
	endpoints, err := rest.CleanEndpoints(listSetting("KEDGE_ENDPOINTS"))
	if err != nil || len(endpoints) == 0 {
		return nil, errors.New("set KEDGE_ENDPOINTS to Kedge's nodes, such as https://10.0.0.1:7443")
	}
	transport, err := c.transport("kedge-ca.crt", os.Getenv("KEDGE_TLS_SERVER_NAME"))
	return &rest.Client{Ctx: context.Background(), Transport: transport, Endpoints: endpoints, Hints: rest.Hints{
		Credential: "write a token from `kedge user token` to " + c.path("kedge-token"),
		Trust:      "copy a node's pki/ca.crt to " + c.path("kedge-ca.crt") + ", and check KEDGE_TLS_SERVER_NAME",
		Wait:       "the driver keeps trying",
	}}, err
}

// kubeClient uses the pod's service account, unless kedge-kubernetes-connect has stored a token.
func (c *config) kubeClient() (*kube, error) {
	settings := &restclient.Config{BearerTokenFile: c.path("kubernetes-token"),
		CAFile: c.path("kubernetes-ca.crt")}
	if _, err := os.Stat(settings.BearerTokenFile); err != nil && os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		if settings, err = restclient.InClusterConfig(); err != nil {
			return nil, err
		}
	}
	endpoints, err := rest.CleanEndpoints([]string{cmp.Or(os.Getenv("KUBERNETES_ENDPOINT"), settings.Host)})
	if err != nil {
		return nil, errors.New("set KUBERNETES_ENDPOINT to the API server, such as https://10.0.0.50:6443")
	}
	settings.Host = endpoints[0]
	return newKube(settings)
}
