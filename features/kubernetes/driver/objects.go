// SPDX-License-Identifier: Apache-2.0

// The kinds of Kubernetes objects that the controller uses.

package main

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apiresource "k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const finalizer = domain + "/cleanup"

type kind struct{ name, apiVersion, plural string }

var (
	kindClaim      = kind{"PersistentVolumeClaim", "v1", "persistentvolumeclaims"}
	kindPV         = kind{"PersistentVolume", "v1", "persistentvolumes"}
	kindNode       = kind{"Node", "v1", "nodes"}
	kindPod        = kind{"Pod", "v1", "pods"}
	kindService    = kind{"Service", "v1", "services"}
	kindNamespace  = kind{"Namespace", "v1", "namespaces"}
	kindConfigMap  = kind{"ConfigMap", "v1", "configmaps"}
	kindEvent      = kind{"Event", "v1", "events"}
	kindLease      = kind{"Lease", "coordination.k8s.io/v1", "leases"}
	kindClass      = kind{"StorageClass", "storage.k8s.io/v1", "storageclasses"}
	kindAttachment = kind{"VolumeAttachment", "storage.k8s.io/v1", "volumeattachments"}
)

func (k kind) root() string {
	if strings.Contains(k.apiVersion, "/") {
		return path.Join("/apis", k.apiVersion)
	}
	return path.Join("/api", k.apiVersion)
}

// metadata identifies an object of any kind.
type metadata struct {
	kind kind
	*metav1.ObjectMeta
}

// singleton names the driver's one object of a kind. Its namespace is fixed, so that all installations share it.
func singleton(of kind) *metadata {
	return &metadata{of, &metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kedge"}}
}

func systemNamespace() *metadata {
	return &metadata{kindNamespace, &metav1.ObjectMeta{Name: metav1.NamespaceSystem}}
}

func (m *metadata) isDeleting() bool { return m.DeletionTimestamp != nil }
func (m *metadata) isHeld() bool     { return slices.Contains(m.Finalizers, finalizer) }

func (m *metadata) String() string {
	return m.kind.name + " " + strings.TrimPrefix(m.Namespace+"/"+m.Name, "/")
}

func (m *metadata) reference() *corev1.ObjectReference {
	return &corev1.ObjectReference{APIVersion: m.kind.apiVersion, Kind: m.kind.name, Namespace: m.Namespace, Name: m.Name,
		UID: m.UID}
}

type (
	claim struct {
		corev1.PersistentVolumeClaim
		isWaiting bool // this pass has counted it
	}
	persistentVolume struct{ corev1.PersistentVolume }
	storageClass     struct{ storagev1.StorageClass }
	volumeAttachment struct{ storagev1.VolumeAttachment }
	node             struct{ corev1.Node }
	pod              struct{ corev1.Pod }
	service          struct{ corev1.Service }
)

func (o *claim) meta() *metadata            { return &metadata{kindClaim, &o.ObjectMeta} }
func (o *persistentVolume) meta() *metadata { return &metadata{kindPV, &o.ObjectMeta} }
func (o *storageClass) meta() *metadata     { return &metadata{kindClass, &o.ObjectMeta} }
func (o *volumeAttachment) meta() *metadata { return &metadata{kindAttachment, &o.ObjectMeta} }
func (o *node) meta() *metadata             { return &metadata{kindNode, &o.ObjectMeta} }
func (o *pod) meta() *metadata              { return &metadata{kindPod, &o.ObjectMeta} }
func (o *service) meta() *metadata          { return &metadata{kindService, &o.ObjectMeta} }

// storageBytes rounds up. It accepts only sizes that can be rounded further without an overflow.
func storageBytes(resources corev1.ResourceList) (int64, error) {
	size, isSet := resources[corev1.ResourceStorage]
	if !isSet || size.Sign() < 0 || size.CmpInt64(1<<62) > 0 {
		return 0, fmt.Errorf("the size '%v' is out of range; request at most 64Ti", &size)
	}
	return size.Value(), nil
}

func storageOf(bytes int64) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: *apiresource.NewQuantity(bytes, apiresource.BinarySI)}
}

// valueOf returns the zero value for an optional field that is not set.
func valueOf[T any](field *T) (none T) {
	if field == nil {
		return none
	}
	return *field
}

// find returns the zero value if no item matches.
func find[T any](items []T, matches func(T) bool) (none T) {
	if i := slices.IndexFunc(items, matches); i >= 0 {
		return items[i]
	}
	return none
}

func filter[T any](items []T, matches func(T) bool) (found []T) {
	for _, item := range items {
		if matches(item) {
			found = append(found, item)
		}
	}
	return found
}

func named[P interface{ GetName() string }](items []P, name string) P {
	return find(items, func(item P) bool { return item.GetName() == name })
}
