// SPDX-License-Identifier: Apache-2.0

// Creates, grows and deletes the volumes of claims. A finalizer covers each volume at all times: that of the claim from
// before the volume is created, and then that of the PersistentVolume.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	annotationProvisioner   = "volume.kubernetes.io/storage-provisioner"
	annotationProvisionedBy = "pv.kubernetes.io/provisioned-by"
	parameterFileSystem     = "csi.storage.k8s.io/fstype"
	volumeBytesMin          = 16 * mib
)

func (p *pass) volumeName(c *claim) string { return derivedName("pvc-", p.clusterID, string(c.UID)) }

func (c *claim) pvName() string { return "pvc-" + string(c.UID) }

func (c *claim) wantedBytes() (int64, error) {
	size, err := storageBytes(c.Spec.Resources.Requests)
	if size = (size + mib - 1) / mib * mib; size < volumeBytesMin {
		size = volumeBytesMin
	}
	return size, err
}

func (c *claim) checkSupported(size int64) error {
	for _, mode := range c.Spec.AccessModes {
		if mode != corev1.ReadWriteOnce && mode != corev1.ReadWriteOncePod {
			return fmt.Errorf("a Kedge volume is attached to one Node at a time; use ReadWriteOnce instead of %s", mode)
		}
	}
	if limit, err := storageBytes(c.Spec.Resources.Limits); err == nil && size > limit {
		return fmt.Errorf("the volume would have %d MiB, which exceeds the claim's limit; raise that", size/mib)
	}
	if c.Spec.Selector != nil || c.Spec.DataSource != nil || c.Spec.DataSourceRef != nil ||
		valueOf(c.Spec.VolumeAttributesClassName) != "" {
		return errors.New("selector, dataSource and volumeAttributesClassName are not supported; remove them")
	}
	return nil
}

// addParameters copies the class's parameters into the volume's document.
func (s *storageClass) addParameters(document object) (err error) {
	if s.AllowedTopologies != nil {
		return fmt.Errorf("%v: allowedTopologies is not supported; remove it", s.meta())
	}
	for name, value := range s.Parameters {
		switch name {
		case "pool":
			document[name] = value
		case "replicas":
			document[name], err = strconv.Atoi(value)
		case "encrypted", "backup":
			document[name], err = strconv.ParseBool(value)
		case parameterFileSystem:
			_, err = fileSystemNamed(value)
		default:
			err = errors.New("use replicas, pool, encrypted, backup or " + parameterFileSystem)
		}
		if err != nil {
			return fmt.Errorf("%v: invalid parameter %s: %w", s.meta(), name, err)
		}
	}
	return nil
}

func (p *pass) provision(c *claim) error {
	m := c.meta()
	switch {
	case c.Spec.VolumeName == c.pvName() || named(p.pvs, c.pvName()) != nil:
		return p.kube.release(m)
	case m.isHeld() && (m.isDeleting() || c.Spec.VolumeName != ""):
		if err := p.erase(m, p.volumeName(c)); err != nil {
			return err
		}
		return p.kube.release(m)
	case m.isDeleting() || c.Spec.VolumeName != "" || m.Annotations[annotationProvisioner] != driverName:
		return nil
	}
	className := valueOf(c.Spec.StorageClassName)
	class := named(p.classes, className)
	if class == nil || class.Provisioner != driverName {
		return fmt.Errorf("no StorageClass '%s' has the provisioner %s; create it", className, driverName)
	}
	size, err := p.createVolume(c, class)
	if err == nil {
		err = p.kube.create(kindPV, "", p.pvFor(c, class, size), nil)
	}
	if err != nil {
		return err
	}
	return p.kube.release(m)
}

// createVolume returns the volume's size, also if an earlier pass has created it.
func (p *pass) createVolume(c *claim, class *storageClass) (size int64, err error) {
	name := p.volumeName(c)
	document := p.document("volume", name, c.meta())
	if size, err = c.wantedBytes(); err != nil {
		return 0, err
	} else if err = c.checkSupported(size); err != nil {
		return 0, err
	} else if err = class.addParameters(document); err != nil {
		return 0, err
	} else if err = p.kube.hold(c.meta(), nil); err != nil {
		return 0, err
	}
	if v := p.volumes[name]; v != nil && v.Spec.Labels[labelCluster] == p.clusterID {
		return v.Status.Size, nil
	}
	document["size"] = fmt.Sprintf("%dMiB", size/mib)
	return size, logged(p.apply(document, "0"), c.meta(), "created the volume %s", name)
}

func (p *pass) pvFor(c *claim, class *storageClass, size int64) *corev1.PersistentVolume {
	source := &corev1.CSIPersistentVolumeSource{Driver: driverName, VolumeHandle: p.volumeName(c)}
	if valueOf(c.Spec.VolumeMode) != corev1.PersistentVolumeBlock {
		source.VolumeAttributes = map[string]string{attributeFormat: "true"}
		// Without a type, the kubelet does not apply a pod's fsGroup.
		source.FSType = cmp.Or(class.Parameters[parameterFileSystem], defaultFileSystem)
	}
	return &corev1.PersistentVolume{
		Name: c.pvName(), Finalizers: []string{finalizer},
		Annotations: map[string]string{annotationProvisionedBy: driverName},
		Spec: corev1.PersistentVolumeSpec{Capacity: storageOf(size),
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: source},
			AccessModes:            c.Spec.AccessModes, VolumeMode: c.Spec.VolumeMode, ClaimRef: c.meta().reference(),
			StorageClassName: class.Name, PersistentVolumeReclaimPolicy: valueOf(class.ReclaimPolicy),
			MountOptions: class.MountOptions},
	}
}

func (pv *persistentVolume) isOurs() bool { return valueOf(pv.Spec.CSI).Driver == driverName }

// pvOf returns nil unless the claim is bound to a PersistentVolume of this driver.
func (p *pass) pvOf(c *claim) *persistentVolume {
	pv := named(p.pvs, c.Spec.VolumeName)
	if pv == nil || !pv.isOurs() || valueOf(pv.Spec.ClaimRef).UID != c.UID {
		return nil
	}
	return pv
}

func (pv *persistentVolume) isProvisioned() bool {
	return pv.Annotations[annotationProvisionedBy] == driverName
}

// exceeds is true after the restore of a point from before a growth.
func (pv *persistentVolume) exceeds(v *volume) bool {
	offered, err := storageBytes(pv.Spec.Capacity)
	return err == nil && v != nil && v.Status.Size < offered
}

// grow enlarges the volume and then the PersistentVolume. The kubelet does the rest, and updates the claim's capacity.
func (p *pass) grow(c *claim) error {
	pv := p.pvOf(c)
	if pv == nil || c.Status.Phase != corev1.ClaimBound || c.meta().isDeleting() {
		return nil
	}
	requested, err := storageBytes(c.Spec.Resources.Requests)
	if err != nil {
		return err
	}
	offered, err := storageBytes(pv.Spec.Capacity)
	if err != nil {
		return err
	}
	// A volume cannot shrink, so a capacity that someone has written by hand is no reason to grow it.
	switch v := p.volumes[pv.volume()]; {
	case pv.exceeds(v) && pv.isProvisioned():
		p.report(c.meta(), corev1.EventTypeNormal, "Resizing", fmt.Sprintf("Kedge's volume '%s' has only %d MiB, and grows to %s",
			v.Name, v.Status.Size/mib, pv.Spec.Capacity.Storage()))
		return p.growVolume(c, pv, (offered+mib-1)/mib*mib)
	case requested > offered:
		size, _ := c.wantedBytes()
		return p.growVolume(c, pv, size)
	case pv.exceeds(v):
		return fmt.Errorf("Kedge's volume '%s' has only %d MiB instead of %s; enlarge it in Kedge", v.Name,
			v.Status.Size/mib, pv.Spec.Capacity.Storage())
	}
	pending := corev1.PersistentVolumeClaimCondition{Type: corev1.PersistentVolumeClaimFileSystemResizePending,
		Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now(),
		Message: "The volume has grown. Its file system follows while a pod uses it."}
	isPending := func(each corev1.PersistentVolumeClaimCondition) bool { return each.Type == pending.Type }
	if usable, err := storageBytes(c.Status.Capacity); err != nil || usable >= offered ||
		slices.ContainsFunc(c.Status.Conditions, isPending) {
		return nil
	}
	return p.kube.patchStatus(c.meta(), object{"conditions": append(c.Status.Conditions, pending)})
}

func (p *pass) growVolume(c *claim, pv *persistentVolume, size int64) error {
	v, err := p.usableVolume(pv.volume())
	switch {
	case err != nil || v.Status.Filling:
	case v.Status.Size >= size:
		err = p.kube.patch(pv.meta(), object{"spec": object{"capacity": storageOf(size)}})
	case v.Status.GrowTo < size:
		document := object{"kind": "volume", "name": v.Name, "size": fmt.Sprintf("%dMiB", size/mib)}
		err = logged(p.apply(document, v.Revision), c.meta(), "growing the volume %s to %d MiB", v.Name, size/mib)
	}
	if err != nil {
		return err
	}
	return errPending
}

// explain tells a claim why Kedge has not completed a change that it has accepted, or that the volume is damaged or
// missing.
func (p *pass) explain(c *claim) error {
	pv := p.pvOf(c)
	if pv == nil {
		return nil
	}
	v, err := p.usableVolume(pv.volume())
	if err != nil {
		return err
	}
	reason := v.Health.Reason
	if v.Status.Detaching {
		reason = fmt.Sprintf("waiting for VM %s to release it; if the guest hangs, restart it", v.Status.VM)
	} else if reason == "" {
		return nil
	}
	if !strings.Contains(reason, v.Status.Problem) {
		reason += "; " + v.Status.Problem
	}
	message := fmt.Sprintf("Kedge's volume '%s': %s", v.Name, reason)
	if v.Health.State == "failed" || v.Health.Needs == "repair" {
		return errors.New(message)
	}
	p.reportWait(c, message)
	return nil
}

func (p *pass) reportWait(c *claim, message string) {
	if !c.isWaiting {
		p.counts.waitingClaims++
	}
	c.isWaiting = true
	p.report(c.meta(), corev1.EventTypeNormal, "WaitingForVolume", message)
}

func (p *pass) reclaim(pv *persistentVolume) error {
	m := pv.meta()
	if !pv.isOurs() || !pv.isProvisioned() {
		return nil
	}
	erases := pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete && valueOf(pv.Spec.ClaimRef).UID != ""
	if !erases && m.isDeleting() {
		return p.kube.release(m)
	} else if !erases || pv.Status.Phase != corev1.VolumeReleased {
		return nil
	}
	// The pass may have taken long enough for an administrator to set the policy Retain.
	var current metav1.PartialObjectMetadata
	if err := p.kube.get(m, &current); err != nil {
		return err
	} else if current.ResourceVersion != m.ResourceVersion {
		return errPending
	}
	if err := p.erase(m, pv.volume()); err != nil {
		return err
	} else if err := p.kube.release(m); err != nil || m.isDeleting() {
		return err
	}
	return p.kube.delete(m)
}

// erase deletes only a volume that this Kubernetes cluster has created, and that no other PersistentVolume names.
func (p *pass) erase(m *metadata, name string) error {
	v := p.volumes[name]
	heir := find(p.pvs, func(pv *persistentVolume) bool {
		return pv.isOurs() && (pv.volume() == name || pv.replacement() == name) && pv.UID != m.UID
	})
	switch {
	case v == nil:
		return nil
	case v.Spec.Labels[labelCluster] != p.clusterID || heir != nil:
		return logged(nil, m, "keeping the volume %s, which was taken over", name)
	case v.Status.Attachment.Owner == p.owner():
		return errPending
	}
	return logged(p.remove("volumes", v.base()), m, "deleted the volume %s", name)
}
