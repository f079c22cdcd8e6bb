// SPDX-License-Identifier: Apache-2.0

// Drains the Node of a member that leaves a VM set, and then lets the set delete its VM.

package main

import (
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kedge/rest"
)

type member struct {
	Name        string
	AwaitsDrain bool `json:"awaits_drain"`
}

type vmSet struct {
	resource
	Status struct{ Members []member }
}

func (p *pass) syncDrains() {
	for _, set := range p.sets {
		// Any other set may be waiting for another Kubernetes cluster.
		isOurs := p.workers["vm-set"] == set.Name ||
			slices.ContainsFunc(set.Status.Members, func(m member) bool { return p.nodeOf(m.Name) != nil })
		for _, m := range filter(set.Status.Members, func(m member) bool { return isOurs && m.AwaitsDrain }) {
			about, err := p.system, error(nil)
			if n := p.nodeOf(m.Name); n != nil {
				about, err = n.meta(), p.drain(n)
			}
			if err == nil {
				err = logged(p.post(rest.Path("vm-sets", set.Name)+"/drained", object{"member": m.Name}), about,
					"the VM %s is drained", m.Name)
			}
			p.finish(about, "DrainFailed", err)
		}
	}
}

// stays is true for the pods that `kubectl drain --ignore-daemonsets` does not wait for, and for finished ones.
func (o *pod) stays() bool {
	_, isStatic := o.Annotations[corev1.MirrorPodAnnotationKey]
	return isStatic || valueOf(metav1.GetControllerOf(o)).Kind == "DaemonSet" ||
		o.Status.Phase == corev1.PodSucceeded || o.Status.Phase == corev1.PodFailed
}

// drain returns nil once the pods are gone and their volumes are detached, so that no write is left in the guest's cache.
func (p *pass) drain(n *node) error {
	if !n.Spec.Unschedulable {
		if err := p.kube.patch(n.meta(), object{"spec": object{"unschedulable": true}}); err != nil {
			return err
		}
		p.report(n.meta(), corev1.EventTypeNormal, "Draining", "cordoned, because its VM leaves its set")
		return errPending // the scheduler may still be binding a pod
	}
	var pods []*pod
	if err := list(p.kube, kindPod, "spec.nodeName="+n.Name, &pods); err != nil {
		return err
	}
	leaving := filter(pods, func(o *pod) bool { return !o.stays() })
	for _, o := range leaving {
		p.finish(o.meta(), "DrainFailed", p.evict(n, o))
	}
	if len(leaving) > 0 || slices.ContainsFunc(p.attachments, func(a *volumeAttachment) bool {
		return a.Spec.NodeName == n.Name && !p.isMountedBy(pods, a)
	}) {
		return errPending
	}
	return nil
}

func (p *pass) isMountedBy(pods []*pod, a *volumeAttachment) bool {
	c := find(p.claims, func(c *claim) bool { return c.Spec.VolumeName == a.pvName() })
	return c != nil && slices.ContainsFunc(pods, func(o *pod) bool {
		return o.Namespace == c.Namespace && o.Status.Phase == corev1.PodRunning &&
			slices.ContainsFunc(o.Spec.Volumes, func(v corev1.Volume) bool {
				return valueOf(v.PersistentVolumeClaim).ClaimName == c.Name
			})
	})
}

// evict leaves the disruption budgets to the API server.
func (p *pass) evict(n *node, o *pod) error {
	if o.meta().isDeleting() {
		return nil
	}
	eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": o.Name},
		"deleteOptions": metav1.NewPreconditionDeleteOptions(string(o.UID))}
	err := sendJSON(p.kube.item(http.MethodPost, o.meta()).SubResource("eviction"), eviction, nil)
	if hasReason(err, metav1.StatusReasonTooManyRequests) {
		p.report(n.meta(), corev1.EventTypeNormal, "WaitingForEviction", fmt.Sprintf("%v: %v", o.meta(), err))
		return nil
	}
	return logged(err, o.meta(), "evicted from %s", n.Name)
}
