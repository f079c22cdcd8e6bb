// SPDX-License-Identifier: Apache-2.0

// Keeps a controller with wrong settings, or in a clone of the Kubernetes cluster, from changing anything.

package main

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The leader copies each Node's system UUID to this annotation. A clone has a UUID that no leader has seen.
const annotationMachine = domain + "/machine"

// checkScope fails unless the token sees the project, and that is the project and the Kedge cluster of all earlier
// passes. Only then does an object that is not listed count as deleted. The machine must be known too: a clone of the
// control plane has the token and an etcd of its own, and would detach and delete the volumes of the original.
func (p *pass) checkScope() error {
	var visible struct{ Projects []resource }
	var status struct{ ID string }
	if err := p.kedge.Post("/v1/rpc/project.list", object{}, &visible); err != nil {
		return err
	} else if !slices.ContainsFunc(visible.Projects, func(r resource) bool { return r.Name == p.project }) {
		return fmt.Errorf("the token has no role in Kedge's project '%s'; check KEDGE_PROJECT and %s", p.project,
			p.path("kedge-token"))
	} else if err := p.kedge.Read("/v1/status", &status); err != nil {
		return err
	}
	var record corev1.ConfigMap
	m := singleton(kindConfigMap)
	err := p.kube.get(m, &record)
	if hasReason(err, metav1.StatusReasonNotFound) {
		return p.recordScope(m, status.ID)
	} else if err == nil && (record.Data["cluster"] != status.ID || record.Data["project"] != p.project) {
		return fmt.Errorf("this Kubernetes cluster has used the project '%s' of Kedge's cluster %s, not '%s' of %s; "+
			"correct the settings, or if the VMs and volumes have moved, run: kubectl -n %s delete configmap %s",
			record.Data["project"], record.Data["cluster"], p.project, status.ID, m.Namespace, m.Name)
	} else if err == nil && record.Data["machine"] != p.machine && !p.runsOnKnownNode() {
		return fmt.Errorf("no controller has seen the machine %s in this Kubernetes cluster, so it may be a copy; "+
			"only if it replaces the original for good, run: kubectl -n %s delete configmap %s",
			p.machine, m.Namespace, m.Name)
	}
	return err
}

// runsOnKnownNode also accepts annotationVM, which is all that 0.11.0 has recorded.
func (p *pass) runsOnKnownNode() bool {
	return p.machine != "" && !p.election.isForbidden && slices.ContainsFunc(p.nodes, func(n *node) bool {
		return strings.EqualFold(n.Annotations[annotationMachine], p.machine) || n.Annotations[annotationVM] == p.machine
	})
}

// recordScope waits for a Node in the project, so that a wrong setting is not recorded.
func (p *pass) recordScope(m *metadata, kedgeID string) error {
	if !slices.ContainsFunc(p.nodes, func(n *node) bool { return p.vmOf(n) != nil }) {
		return fmt.Errorf("no Node is a VM of Kedge's project '%s'; join a worker, or check KEDGE_PROJECT", p.project)
	}
	return p.kube.create(m.kind, m.Namespace, corev1.ConfigMap{ObjectMeta: *m.ObjectMeta,
		Data: map[string]string{"cluster": kedgeID, "project": p.project, "machine": p.machine}}, nil)
}
