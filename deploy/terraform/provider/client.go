// SPDX-License-Identifier: Apache-2.0

// HTTPS requests that outlast a failed node or an election.

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

const (
	connectTimeout   = 5 * time.Second
	requestTimeout   = 30 * time.Second
	uploadTimeout    = 30 * time.Minute
	pollInterval     = 250 * time.Millisecond
	jobPollInterval  = 3 * time.Second
	responseBytesMax = 64 << 20
)

// client is safe for concurrent use.
type client struct {
	ctx            context.Context // cancelled when Terraform is interrupted
	transport      *http.Transport
	endpoints      []string
	preferred      atomic.Int32 // the index of the endpoint that responded last
	token, project string

	retryTimeout, waitTimeout time.Duration
	waitsForHealth            bool
}

type request struct {
	method, path string
	body         []byte
	revision     json.Number
	isUpload     bool
}

// apiError is a response from Kedge itself. A proxy's 404 is none, so it never counts as a deleted object.
type apiError struct {
	status       int
	Symbol, Text string
	Field        string          // the path in the document, such as disks.0.size
	Detail       json.RawMessage // a string or null; empty from an earlier release
}

func (e *apiError) Error() string {
	if e.status == http.StatusUnauthorized {
		return e.Text + "; check the provider's token (kedge user token) or certificate (kedge cert issue)"
	}
	return e.Text
}

// statusOf returns 0 unless err is an apiError.
func statusOf(err error) int {
	var e *apiError
	if errors.As(err, &e) {
		return e.status
	}
	return 0
}

func isTransient(err error) bool {
	status := statusOf(err)
	return err != nil && (status == 0 || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout)
}

// awaitsJob reports whether the request has to be repeated after a job, such as the pull of a container image.
func awaitsJob(err error) bool {
	var failure *apiError
	return errors.As(err, &failure) && failure.Symbol == "not-yet"
}

// lacksObject reports whether the object of the request, or one that it refers to, does not exist.
func lacksObject(err error) bool {
	var failure *apiError
	if !errors.As(err, &failure) {
		return false
	}
	return failure.status == http.StatusNotFound || string(failure.Detail) == `"reference"` ||
		len(failure.Detail) == 0 && strings.Contains(failure.Text, "not found")
}

func isUntrusted(err error) bool {
	return errors.As(err, &x509.UnknownAuthorityError{}) || errors.As(err, &x509.HostnameError{}) ||
		errors.As(err, &x509.CertificateInvalidError{})
}

// pause returns false if Terraform was interrupted.
func (c *client) pause() bool {
	return c.sleep(pollInterval)
}

func (c *client) sleep(duration time.Duration) bool {
	select {
	case <-c.ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

// do tries the endpoints in turn. All attempts share an idempotency key, so a change is applied once.
func (c *client) do(r request, result any) error {
	key := make([]byte, 16)
	if _, err := rand.Read(key); err != nil {
		return err
	}
	deadline, first := time.Now().Add(c.retryTimeout), int(c.preferred.Load())
	for {
		failures, allUntrusted := []string{}, true
		for i := range c.endpoints {
			index := (first + i) % len(c.endpoints)
			err := c.attempt(c.endpoints[index], r, hex.EncodeToString(key), result)
			for end := time.Now().Add(c.waitTimeout); awaitsJob(err); {
				if time.Now().After(end) || !c.sleep(jobPollInterval) {
					return fmt.Errorf("%w; apply again, or raise wait_timeout", err)
				}
				err = c.attempt(c.endpoints[index], r, hex.EncodeToString(key), result)
				deadline = time.Now().Add(c.retryTimeout)
			}
			if !isTransient(err) {
				c.preferred.Store(int32(index))
				return err
			}
			failures = append(failures, fmt.Sprintf("  %s: %v", c.endpoints[index], err))
			allUntrusted = allUntrusted && isUntrusted(err)
		}
		if allUntrusted {
			return fmt.Errorf("cannot verify the server; set ca_certificate to the content of a node's pki/ca.crt, "+
				"and check tls_server_name:\n%s", strings.Join(failures, "\n"))
		}
		if time.Now().After(deadline) || !c.pause() {
			return fmt.Errorf("no endpoint completed the request; check that HTTP is on (kedge ui) and that the "+
				"cluster has a quorum (kedge status):\n%s", strings.Join(failures, "\n"))
		}
	}
}

func (c *client) attempt(endpoint string, r request, key string, result any) error {
	timeout, contentType := requestTimeout, "application/json"
	if r.isUpload {
		timeout, contentType = uploadTimeout, "application/octet-stream"
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, endpoint+r.path, bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", key)
	if r.body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	if r.revision != "" {
		req.Header.Set("If-Match", fmt.Sprintf("%q", r.revision))
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.transport.RoundTrip(req) // unlike http.Client, this follows no redirects
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return decodeResponse(response, result)
}

func decodeResponse(response *http.Response, result any) error {
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err != nil {
		return err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return json.Unmarshal(body, &result)
	}
	var failure struct{ Error apiError }
	if json.Unmarshal(body, &failure) != nil || failure.Error.Symbol == "" {
		return fmt.Errorf("unexpected response: %s", response.Status)
	}
	failure.Error.status = response.StatusCode
	return &failure.Error
}
