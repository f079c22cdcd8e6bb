// SPDX-License-Identifier: Apache-2.0

// Reports failures and delays in the log, and as Kubernetes events for `kubectl describe`.

package main

import (
	"cmp"
	"log"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Kubernetes keeps an event for an hour, so one that is repeated sooner stays visible.
const repeatInterval = 10 * time.Minute

func (c *controller) forgetOldReports() {
	for key, at := range c.reported {
		if time.Since(at) > repeatInterval {
			delete(c.reported, key)
		}
	}
}

func (p *pass) warn(m *metadata, reason string, failure error) {
	p.counts.failures[reason]++
	p.report(m, corev1.EventTypeWarning, reason, failure.Error())
}

// report records a lasting condition, but not in every pass.
func (c *controller) report(m *metadata, severity, reason, message string) {
	key := string(cmp.Or(m, systemNamespace()).UID) + "/" + message
	if _, isKnown := c.reported[key]; !isKnown {
		c.reported[key] = time.Now()
		c.record(m, severity, reason, message)
	}
}

// record only logs if m is nil.
func (c *controller) record(m *metadata, severity, reason, message string) {
	log.Printf("%v: %v", cmp.Or(m, systemNamespace()), message)
	if m == nil {
		return
	}
	event := corev1.Event{GenerateName: "kedge-", InvolvedObject: *m.reference(),
		Type: severity, Reason: reason, Message: message, Source: corev1.EventSource{Component: driverName}, Count: 1,
		FirstTimestamp: metav1.Now(), LastTimestamp: metav1.Now()}
	if err := c.kube.create(kindEvent, cmp.Or(m.Namespace, metav1.NamespaceDefault), event, nil); err != nil {
		log.Printf("%v: cannot record the event, ignoring: %v", m, err)
	}
}

// logged logs a change that has succeeded, and returns err.
func logged(err error, m *metadata, format string, args ...any) error {
	if err == nil {
		log.Printf("%v: "+format, append([]any{m}, args...)...)
	}
	return err
}
