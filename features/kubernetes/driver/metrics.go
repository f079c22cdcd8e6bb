// SPDX-License-Identifier: Apache-2.0

// Serves the outcome of the controller's last pass to Prometheus. The metrics contain no names of objects.

package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const scrapeTimeout = 30 * time.Second

// counts no longer change once they are recorded.
type counts struct {
	syncedAt      int64          // when both APIs were last read completely, in Unix seconds; 0 if never
	failures      map[string]int // by the reason of their events
	waitingClaims int
	isLeader      bool
}

type metrics struct{ last atomic.Pointer[counts] }

func (m *metrics) record(c *counts) {
	if previous := m.last.Load(); c.syncedAt == 0 && previous != nil {
		c.syncedAt = previous.syncedAt
	}
	m.last.Store(c)
}

// listen does nothing for an empty address.
func (m *metrics) listen(address string) error {
	if address == "" {
		return nil
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	m.record(&counts{})
	routes := http.NewServeMux()
	routes.HandleFunc("/metrics", m.respond)
	server := &http.Server{Handler: routes, ReadTimeout: scrapeTimeout, WriteTimeout: scrapeTimeout}
	go func() { log.Fatal("kedge-kubernetes: cannot serve metrics: ", server.Serve(listener)) }()
	return nil
}

func (m *metrics) respond(w http.ResponseWriter, _ *http.Request) {
	gauge := func(name, help string) string {
		name = "kedge_kubernetes_" + name
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s gauge\n", name, help, name)
		return name
	}
	c := m.last.Load()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	fmt.Fprintln(w, gauge("last_sync_timestamp_seconds", "When Kubernetes and Kedge were last read; 0 if never."), c.syncedAt)
	fmt.Fprintln(w, gauge("waiting_claims", "Claims whose volume Kedge is still changing."), c.waitingClaims)
	leaders := 0
	if c.isLeader {
		leaders = 1
	}
	fmt.Fprintln(w, gauge("leader", "1 if this controller is the leader, and 0 if it stands by."), leaders)
	name := gauge("failures", "Steps that failed in the last pass, by the reason of their events.")
	for reason, n := range c.failures {
		fmt.Fprintf(w, "%s{reason=%q} %d\n", name, reason, n)
	}
}
