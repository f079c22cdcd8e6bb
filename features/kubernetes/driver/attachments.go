// SPDX-License-Identifier: Apache-2.0

// Makes Kedge's attachments equal to the VolumeAttachments. One rule detaches: no VolumeAttachment wants the volume there.

package main

import (
	"fmt"
	"log"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kedge/rest"
)

// A VolumeAttachment records the volume's name, because the PersistentVolume can be deleted first. That has the
// annotation only after a replacement.
const annotationVolume = domain + "/volume"

func (p *pass) owner() string { return "kubernetes-" + p.clusterID }

func (a *volumeAttachment) pvName() string { return valueOf(a.Spec.Source.PersistentVolumeName) }

// volumeOf returns "" if the volume is not known.
func (p *pass) volumeOf(a *volumeAttachment) string {
	if name := a.Annotations[annotationVolume]; name != "" {
		return name
	} else if pv := named(p.pvs, a.pvName()); pv != nil {
		return pv.volume()
	}
	return ""
}

// wanting returns a VolumeAttachment that wants v where it is. One whose Node has no known VM might, because a Node can
// be deleted while its pods still run.
func (p *pass) wanting(v *volume) *volumeAttachment {
	return find(p.attachments, func(a *volumeAttachment) bool {
		if a.meta().isDeleting() || p.volumeOf(a) != v.Name {
			return false
		}
		target := p.vmOf(named(p.nodes, a.Spec.NodeName))
		return target == nil || target.Name == v.Status.VM
	})
}

func (p *pass) syncAttachments() {
	p.attachments = filter(p.attachments, func(a *volumeAttachment) bool { return a.Spec.Attacher == driverName })
	detaching := map[string]error{}
	for name, v := range p.volumes {
		if v.Status.Attachment.Owner == p.owner() && p.wanting(v) == nil {
			detaching[name] = p.detach(v)
			p.finish(p.system, "DetachFailed", detaching[name])
		}
	}
	for _, a := range p.attachments {
		leaving := detaching[p.volumeOf(a)]
		switch {
		case !a.meta().isDeleting():
			p.finish(a.meta(), "AttachFailed", p.publish(a, "attachError", a.Status.AttachError, p.attach(a)))
		case leaving != nil:
			_ = p.publish(a, "detachError", a.Status.DetachError, leaving) // reported above
		default:
			p.finish(a.meta(), "DetachFailed", p.kube.release(a.meta()))
		}
	}
}

// publish copies a failure into the status, from which Kubernetes reports it on the pod. It returns the failure.
func (p *pass) publish(a *volumeAttachment, field string, published *storagev1.VolumeError, failure error) error {
	if failure == nil || failure == errPending || failure == errStandby ||
		hasReason(failure, metav1.StatusReasonConflict) || failure.Error() == valueOf(published).Message {
		return failure
	}
	status := object{field: storagev1.VolumeError{Message: failure.Error(), Time: metav1.Now()}}
	_ = p.kube.patchStatus(a.meta(), status) // the next pass repeats it
	return failure
}

// detach never returns nil: only a later pass can see that the guest has released the disk.
func (p *pass) detach(v *volume) error {
	if v.Status.Detaching {
		return errPending
	}
	params := object{"vm": v.Status.VM, "owner": p.owner()}
	if err := p.post(rest.Path("volumes", v.Name)+"/detach", params); err != nil {
		return err
	}
	log.Printf("detaching the volume %s from the VM %s", v.Name, v.Status.VM)
	return errPending
}

// isEarly keeps a new pod from data that is about to be replaced, and from a volume that has yet to regain its size: the
// file system grows when it is mounted. The claim's events have the reason.
func (p *pass) isEarly(a *volumeAttachment) bool {
	pv := named(p.pvs, a.pvName())
	return pv != nil && !a.meta().isHeld() &&
		(pv.replacement() != "" || pv.isProvisioned() && pv.exceeds(p.volumes[pv.volume()]))
}

func (p *pass) attach(a *volumeAttachment) error {
	name, target := p.volumeOf(a), p.vmOf(named(p.nodes, a.Spec.NodeName))
	switch {
	case a.Status.Attached && (target == nil || target.Status.Deleting):
		return nil // Kubernetes deletes it after the Node's pods
	case name == "":
		return fmt.Errorf("the PersistentVolume '%s' does not exist", a.pvName())
	case target == nil:
		return fmt.Errorf("the Node '%s' is not a VM of Kedge's project '%s'; run the pod on another Node",
			a.Spec.NodeName, p.project)
	case p.isEarly(a):
		return errPending
	}
	v, err := p.usableVolume(name)
	if err != nil {
		return err
	} else if err := p.kube.hold(a.meta(), map[string]string{annotationVolume: name}); err != nil {
		return err
	}
	isOurs := v.Status.Attachment.Owner == p.owner()
	switch {
	case isOurs && (v.Status.Detaching || p.wanting(v) == nil):
		return errPending
	case !isOurs || v.Status.VM != target.Name:
		err = p.post(rest.Path("volumes", name)+"/attach", object{"vm": target.Name, "owner": p.owner()})
		if logged(err, a.meta(), "attaching the volume %s to the VM %s", name, target.Name) != nil {
			return err
		}
		return errPending
	case a.Status.Attached && a.Status.AttachError == nil:
		return nil
	case !v.Status.Attachment.Plugged:
		return errPending
	}
	return p.kube.patchStatus(a.meta(), object{"attached": true, "attachError": nil,
		"attachmentMetadata": object{contextSerial: v.Status.Attachment.Serial}})
}
