// SPDX-License-Identifier: Apache-2.0

// Finds the VM of each Node, releases the pods of those that are off, and deletes Nodes whose VM is gone.

package main

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kedge/rest"
)

// A Node without this annotation was never seen in the project. It may be a physical machine, and is never deleted.
const annotationVM = domain + "/vm-uuid"

func (n *node) isReady() bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// vmOf goes by the UUID in the guest's firmware, because names are reused and can be changed. It returns nil for a nil
// Node, and if several VMs were given the same bios-uuid.
func (p *pass) vmOf(n *node) (found *vm) {
	if n == nil || n.Status.NodeInfo.SystemUUID == "" {
		return nil
	}
	isAmbiguous := false
	for _, v := range p.vms {
		uuid := v.Spec.BIOSUUID
		if uuid == "" {
			uuid = v.Status.UUID
		}
		if !strings.EqualFold(uuid, n.Status.NodeInfo.SystemUUID) {
			continue
		} else if v.Status.UUID == n.Annotations[annotationVM] {
			return v
		}
		found, isAmbiguous = v, found != nil
	}
	if isAmbiguous {
		return nil
	}
	return found
}

func (p *pass) nodeOf(vmName string) *node {
	return find(p.nodes, func(n *node) bool { v := p.vmOf(n); return v != nil && v.Name == vmName })
}

func (p *pass) syncNode(n *node) error {
	known := n.Annotations[annotationVM]
	if v := p.vmOf(n); v != nil && v.Status.UUID != known {
		return p.kube.patch(n.meta(), object{"metadata": object{"annotations": object{annotationVM: v.Status.UUID}}})
	} else if v != nil || known == "" || n.meta().isDeleting() || !p.isGone(n, known) {
		return nil
	}
	// Otherwise Kubernetes would wait six minutes for the missing kubelet to unmount its volumes.
	if err := p.kube.patchStatus(n.meta(), object{"volumesInUse": nil}); err != nil {
		return err
	}
	return logged(p.kube.delete(n.meta()), n.meta(), "deleted, because its VM is gone")
}

// isGone needs more than a missing VM. One that was moved to another project is still Ready, and an empty list could be
// that of a token which has just lost its role.
func (p *pass) isGone(n *node, uuid string) bool {
	for _, v := range p.vms {
		if v.Status.UUID == uuid {
			return false
		}
	}
	return !n.isReady() && len(p.vms) > 0
}

// blocksClaims reports whether Kubernetes has given up on v, which has claims. Without a Node, a detachment shows that.
func (p *pass) blocksClaims(v *vm, n *node) bool {
	for _, each := range p.volumes {
		if each.Status.VM == v.Name && each.Status.Attachment.Owner == p.owner() &&
			(n != nil && !n.isReady() || n == nil && each.Status.Detaching) {
			return true
		}
	}
	return false
}

// releaseFenced forces off the frozen guests whose pods could run elsewhere. Kedge itself would keep them, and their
// claims, until their node returns. It refuses the request once the guest has thawed.
func (p *pass) releaseFenced() {
	if !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.isReady() && p.vmOf(n) != nil }) {
		return
	}
	for _, v := range p.vms {
		if v.Status.ReasonCode != "fenced" {
			continue
		}
		about, n := p.system, p.nodeOf(v.Name)
		if !p.blocksClaims(v, n) {
			continue
		} else if n != nil {
			about = n.meta()
		}
		err := p.post(rest.Path("vms", v.Name)+"/restart", object{"hard": true, "if_fenced": true})
		if err == nil {
			p.record(about, corev1.EventTypeWarning, "ForcedOff",
				"the VM "+v.Name+" is fenced, and is forced off to free its claims")
			err = errPending
		}
		p.finish(about, "ForceOffFailed", err)
	}
}

// whyOff returns "" unless no Kedge node may run the guest. One that hangs, shuts down or fails over may still run.
func (v *vm) whyOff() string {
	if v.Status.State == "stopped" {
		return fmt.Sprintf("its VM %s is stopped", v.Name)
	} else if v.Status.ReasonCode == "unplaced" {
		return fmt.Sprintf("its VM %s is off, and Kedge cannot start it: %s", v.Name, v.Status.Reason)
	}
	return ""
}

// syncTaint lets Kubernetes delete pods and detach volumes without the kubelet, which is safe only while the guest is
// off. The value tells the driver's taint from an administrator's.
func (p *pass) syncTaint(n *node) error {
	v := p.vmOf(n)
	if v == nil && !n.isReady() {
		return nil
	}
	isOff := !n.isReady() && v.whyOff() != ""
	isOutOfService := func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService }
	taints := filter(n.Spec.Taints, func(t corev1.Taint) bool { return !isOutOfService(t) || t.Value != domain })
	severity, reason, message := corev1.EventTypeNormal, "BackInService", "back in service"
	if isOff && !slices.ContainsFunc(n.Spec.Taints, isOutOfService) {
		taints = append(taints, corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: domain,
			Effect: corev1.TaintEffectNoExecute, TimeAdded: new(metav1.Now())})
		severity, reason, message = corev1.EventTypeWarning, "OutOfService", "out of service, because "+v.whyOff()
	} else if isOff || len(taints) == len(n.Spec.Taints) {
		return nil
	}
	if err := p.kube.patch(n.meta(), object{"spec": object{"taints": taints}}); err != nil {
		return err
	}
	p.record(n.meta(), severity, reason, message)
	return nil
}
