// SPDX-License-Identifier: Apache-2.0

// Gives a claim another volume, such as a restored one, and keeps the previous one. A volumeHandle cannot change, so an
// annotation overrides it.

package main

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// The request is on the PersistentVolume. On a claim, it would let any namespace take the data of another.
const annotationUseVolume = domain + "/use-volume"

// volume returns the name of the volume that pods get now.
func (pv *persistentVolume) volume() string {
	if name := pv.Annotations[annotationVolume]; name != "" {
		return name
	}
	return valueOf(pv.Spec.CSI).VolumeHandle
}

// replacement returns "" unless another volume is requested.
func (pv *persistentVolume) replacement() string {
	if name := strings.TrimSpace(pv.Annotations[annotationUseVolume]); name != pv.volume() {
		return name
	}
	return ""
}

func (p *pass) checkReplacement(v *volume) error {
	user := find(p.pvs, func(pv *persistentVolume) bool { return pv.isOurs() && pv.volume() == v.Name })
	switch {
	case user != nil:
		return fmt.Errorf("Kedge's volume '%s' belongs to the %v; restore a copy of it", v.Name, user.meta())
	case v.Status.VM != "" || v.Status.Exported:
		return fmt.Errorf("Kedge's volume '%s' is in use; detach or unexport it", v.Name)
	case v.Health.State == "failed":
		return fmt.Errorf("Kedge's volume '%s': %s", v.Name, v.Health.Reason)
	}
	return nil
}

// isInUse ignores a VolumeAttachment that has not been given a volume yet, because that waits for the replacement.
func (p *pass) isInUse(name string) bool {
	return find(p.attachments, func(a *volumeAttachment) bool { return a.Annotations[annotationVolume] == name }) != nil
}

// adopt marks v like a volume that was created for the claim, so that its backups name the claim too.
func (p *pass) adopt(v *volume, c *claim) error {
	document := p.document("volume", v.Name, c.meta())
	labels := document["labels"].(object)
	for name, value := range v.Spec.Labels {
		if labels[name] == nil {
			labels[name] = value
		}
	}
	document["size"] = v.Status.Size
	return p.apply(document, v.Revision)
}

func (p *pass) replace(c *claim) error {
	pv := p.pvOf(c)
	if pv == nil || pv.replacement() == "" || c.meta().isDeleting() {
		return nil
	}
	previous := pv.volume()
	v, err := p.usableVolume(pv.replacement())
	if err != nil {
		return err
	} else if err = p.checkReplacement(v); err != nil {
		return err
	} else if v.Status.Filling || v.Status.GrowTo != 0 {
		p.reportWait(c, fmt.Sprintf("Kedge's volume '%s' is not complete yet", v.Name))
		return errPending
	} else if p.isInUse(previous) {
		p.reportWait(c, fmt.Sprintf("to change to Kedge's volume '%s', stop the pods that use the claim", v.Name))
		return errPending
	} else if err = p.adopt(v, c); err != nil {
		return err
	} else if err = p.kube.patch(pv.meta(), object{"metadata": object{"annotations": object{annotationVolume: v.Name}}}); err != nil {
		return err
	}
	p.report(c.meta(), corev1.EventTypeNormal, "VolumeReplaced",
		fmt.Sprintf("the claim now uses Kedge's volume '%s'; the driver does not delete '%s'", v.Name, previous))
	return errPending // it may have to grow
}
