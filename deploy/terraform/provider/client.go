// SPDX-License-Identifier: Apache-2.0

// The REST client, with the provider's settings.

package main

import (
	"errors"
	"net/http"

	"kedge/rest"
)

type client struct {
	*rest.Client
	project        string
	waitsForHealth bool
}

var hints = rest.Hints{
	Credential: "check the provider's token (kedge user token) or certificate (kedge cert issue)",
	Trust:      "set ca_certificate to the content of a node's pki/ca.crt, and check tls_server_name",
	Wait:       "apply again, or raise wait_timeout",
}

// lacksObject reports whether the object of the request, or one that it refers to, does not exist.
func lacksObject(err error) bool {
	var failure *rest.Error
	if !errors.As(err, &failure) {
		return false
	}
	return failure.Status == http.StatusNotFound || failure.Detail == "reference"
}
