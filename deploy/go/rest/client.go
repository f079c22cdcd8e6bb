// SPDX-License-Identifier: Apache-2.0

// Package rest is a client of Kedge's REST API. Its requests outlast a failed node or an election.
package rest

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

// Hints are the remedies that errors end with. They name the settings of the program.
type Hints struct{ Credential, Trust, Wait string }

// Client is safe for concurrent use.
type Client struct {
	Ctx       context.Context // cancels requests and waits
	Transport *http.Transport
	Endpoints []string
	Token     string
	Hints     Hints

	// How long to repeat a request while no endpoint completes it, and while it waits for a job.
	RetryTimeout, WaitTimeout time.Duration

	preferred atomic.Int32 // the index of the endpoint that responded last
}

// Once returns a client that tries each endpoint only once.
func (c *Client) Once() *Client {
	once := &Client{Ctx: c.Ctx, Transport: c.Transport, Endpoints: c.Endpoints, Token: c.Token, Hints: c.Hints}
	once.preferred.Store(c.preferred.Load())
	return once
}

type Request struct {
	Method, Path string
	Body         []byte
	Revision     json.Number
	IsUpload     bool
}

// Error is a response from Kedge itself. A proxy's 404 is none, so it never counts as a deleted object.
type Error struct {
	Status       int `json:"-"`
	Symbol, Text string
	Field        string // the path in the document, such as disks.0.size
	Detail       string
}

func (e *Error) Error() string { return e.Text }

// StatusOf returns 0 unless err is an Error.
func StatusOf(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

func IsTransient(err error) bool {
	status := StatusOf(err)
	return err != nil && (status == 0 || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout)
}

// awaitsJob reports whether the request has to be repeated after a job, such as the pull of a container image.
func awaitsJob(err error) bool {
	var failure *Error
	return errors.As(err, &failure) && failure.Symbol == "not-yet"
}

func isUntrusted(err error) bool {
	return errors.As(err, &x509.UnknownAuthorityError{}) || errors.As(err, &x509.HostnameError{}) ||
		errors.As(err, &x509.CertificateInvalidError{})
}

// Pause waits between two polls. It returns false if the context was cancelled.
func (c *Client) Pause() bool {
	return c.sleep(pollInterval)
}

func (c *Client) sleep(duration time.Duration) bool {
	select {
	case <-c.Ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

// Do tries the endpoints in turn. All attempts share an idempotency key, so a change is applied once.
func (c *Client) Do(r Request, result any) error {
	key := make([]byte, 16)
	if _, err := rand.Read(key); err != nil {
		return err
	}
	deadline, first := time.Now().Add(c.RetryTimeout), int(c.preferred.Load())
	for {
		failures, allUntrusted := []string{}, true
		for i := range c.Endpoints {
			index := (first + i) % len(c.Endpoints)
			err := c.attempt(c.Endpoints[index], r, hex.EncodeToString(key), result)
			for end := time.Now().Add(c.WaitTimeout); awaitsJob(err); {
				if time.Now().After(end) || !c.sleep(jobPollInterval) {
					return fmt.Errorf("%w; %s", err, c.Hints.Wait)
				}
				err = c.attempt(c.Endpoints[index], r, hex.EncodeToString(key), result)
				deadline = time.Now().Add(c.RetryTimeout)
			}
			if !IsTransient(err) {
				c.preferred.Store(int32(index))
				return err
			}
			failures = append(failures, fmt.Sprintf("  %s: %v", c.Endpoints[index], err))
			allUntrusted = allUntrusted && isUntrusted(err)
		}
		if allUntrusted {
			return fmt.Errorf("cannot verify the server; %s:\n%s", c.Hints.Trust, strings.Join(failures, "\n"))
		}
		if time.Now().After(deadline) || !c.Pause() {
			return fmt.Errorf("no endpoint completed the request; check that HTTP is on (kedge ui) and that the "+
				"cluster has a quorum (kedge status):\n%s", strings.Join(failures, "\n"))
		}
	}
}

func (c *Client) attempt(endpoint string, r Request, key string, result any) error {
	timeout, contentType := requestTimeout, "application/json"
	if r.IsUpload {
		timeout, contentType = uploadTimeout, "application/octet-stream"
	}
	ctx, cancel := context.WithTimeout(c.Ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.Method, endpoint+r.Path, bytes.NewReader(r.Body))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", key)
	if r.Body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	if r.Revision != "" {
		req.Header.Set("If-Match", fmt.Sprintf("%q", r.Revision))
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	response, err := c.Transport.RoundTrip(req) // unlike http.Client, this follows no redirects
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return c.decodeResponse(response, result)
}

func (c *Client) decodeResponse(response *http.Response, result any) error {
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err != nil {
		return err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return json.Unmarshal(body, &result)
	}
	var failure struct{ Error Error }
	if json.Unmarshal(body, &failure) != nil || failure.Error.Symbol == "" {
		return fmt.Errorf("unexpected response: %s", response.Status)
	}
	failure.Error.Status = response.StatusCode
	if response.StatusCode == http.StatusUnauthorized {
		failure.Error.Text += "; " + c.Hints.Credential
	}
	return &failure.Error
}
