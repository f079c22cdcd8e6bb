// SPDX-License-Identifier: Apache-2.0

// What a program needs to set up a client.

package rest

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Protocols is the value for tls.Config.NextProtos. A node selects its HTTP server by it.
var Protocols = []string{"http/1.1"}

// NewTransport returns a transport that still lacks its TLS configuration.
func NewTransport() *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSHandshakeTimeout: connectTimeout,
		MaxIdleConnsPerHost: 10, // Terraform's default parallelism
	}
}

// CleanEndpoints checks the endpoints, and removes their trailing slashes.
func CleanEndpoints(endpoints []string) ([]string, error) {
	for i, endpoint := range endpoints {
		endpoints[i] = strings.TrimSuffix(endpoint, "/")
		if u, err := url.Parse(endpoint); err != nil || u.Host == "" || endpoints[i] != "https://"+u.Host {
			return nil, fmt.Errorf("endpoint %d must have the form https://HOST:PORT", i+1)
		}
	}
	return endpoints, nil
}
