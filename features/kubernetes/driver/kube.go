// SPDX-License-Identifier: Apache-2.0

// Requests to the Kubernetes API. They use client-go's REST client, because its typed clients link every API group.

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	restclient "k8s.io/client-go/rest"
)

const (
	kubeTimeout  = 10 * time.Second
	watchTimeout = 10 * time.Minute
)

type object = map[string]any

type kube struct{ client *restclient.RESTClient }

func newKube(settings *restclient.Config) (*kube, error) {
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	settings.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	settings.UserAgent = "kedge-kubernetes/" + version
	settings.QPS = -1 // a pass sends one request at a time
	// With HTTP/2, the next request would use the connection to a failed API server again.
	settings.NextProtos = []string{"http/1.1"}
	client, err := restclient.UnversionedRESTClientFor(settings)
	return &kube{client}, err
}

// hasReason holds only for a refusal by the API server itself, so a proxy's 404 never counts as a deleted object.
func hasReason(err error, reasons ...metav1.StatusReason) bool {
	return slices.Contains(reasons, apierrors.ReasonForError(err)) && !apierrors.IsUnexpectedServerError(err)
}

// collection does not retry, because the next pass repeats what has failed. An empty namespace means all of them.
func (k *kube) collection(method string, of kind, namespace string) *restclient.Request {
	return k.client.Verb(method).AbsPath(of.root()).NamespaceIfScoped(namespace, namespace != "").Resource(of.plural).
		MaxRetries(0)
}

func (k *kube) item(method string, m *metadata) *restclient.Request {
	return k.collection(method, m.kind, m.Namespace).Name(m.Name)
}

func send(request *restclient.Request, body, result any) error {
	if body != nil {
		content, err := json.Marshal(body)
		if err != nil {
			return err
		}
		request.Body(content)
	}
	ctx, cancel := context.WithTimeout(context.Background(), kubeTimeout)
	defer cancel()
	response := request.Do(ctx)
	content, _ := response.Raw()
	err := response.Error()
	if err == nil && result != nil {
		err = json.Unmarshal(content, result)
	}
	if err != nil {
		return fmt.Errorf("Kubernetes: %w", err)
	}
	return nil
}

func sendJSON(request *restclient.Request, body, result any) error {
	return send(request.SetHeader("Content-Type", runtime.ContentTypeJSON), body, result)
}

func (k *kube) get(m *metadata, result any) error {
	return send(k.item(http.MethodGet, m), nil, result)
}

func (k *kube) create(of kind, namespace string, body, result any) error {
	return sendJSON(k.collection(http.MethodPost, of, namespace), body, result)
}

// list returns the current objects, since a request without a resourceVersion is never answered from a stale cache.
func list[T any](k *kube, of kind, fieldSelector string, ret *[]*T) error {
	for next := ""; ; {
		var page struct {
			Metadata metav1.ListMeta
			Items    []*T
		}
		request := k.collection(http.MethodGet, of, "").Param("limit", "500").Param("continue", next)
		if err := send(request.Param("fieldSelector", fieldSelector), nil, &page); err != nil {
			return err
		}
		if *ret, next = append(*ret, page.Items...), page.Metadata.Continue; next == "" {
			return nil
		}
	}
}

// patch fails with a Conflict if the object has changed since it was read. It updates only the metadata that was read.
func (k *kube) patch(m *metadata, changes object, subresource ...string) error {
	fields, _ := changes["metadata"].(object)
	if fields == nil {
		fields = object{}
	}
	fields["resourceVersion"], changes["metadata"] = m.ResourceVersion, fields
	var result metav1.PartialObjectMetadata
	request := k.item(http.MethodPatch, m).SubResource(subresource...)
	if err := send(request.SetHeader("Content-Type", string(types.MergePatchType)), changes, &result); err != nil {
		return err
	}
	*m.ObjectMeta = result.ObjectMeta
	return nil
}

func (k *kube) patchStatus(m *metadata, status object) error {
	return k.patch(m, object{"status": status}, "status")
}

// delete fails with a Conflict if the object has changed since it was read.
func (k *kube) delete(m *metadata) error {
	preconditions := metav1.Preconditions{UID: &m.UID, ResourceVersion: &m.ResourceVersion}
	return sendJSON(k.item(http.MethodDelete, m), metav1.DeleteOptions{Preconditions: &preconditions}, nil)
}

// hold keeps the object from disappearing until release, and sets its annotations in the same change.
func (k *kube) hold(m *metadata, annotations map[string]string) error {
	if m.isHeld() {
		return nil
	}
	fields := object{"finalizers": append(m.Finalizers, finalizer)}
	if annotations != nil {
		fields["annotations"] = annotations
	}
	return k.patch(m, object{"metadata": fields})
}

func (k *kube) release(m *metadata) error {
	if !m.isHeld() {
		return nil
	}
	others := filter(m.Finalizers, func(name string) bool { return name != finalizer })
	return k.patch(m, object{"metadata": object{"finalizers": others}})
}

// watch signals every change to objects of a kind, forever. Each new watch begins with all objects, so none is missed.
func (k *kube) watch(of kind, changed chan<- struct{}) {
	for ; ; time.Sleep(retryInterval) {
		ctx, cancel := context.WithTimeout(context.Background(), watchTimeout)
		// A pass reports the same errors.
		if events, err := k.collection(http.MethodGet, of, "").Param("watch", "true").Stream(ctx); err == nil {
			signalLines(bufio.NewReader(events), changed)
			events.Close()
		}
		cancel()
	}
}

func signalLines(lines *bufio.Reader, changed chan<- struct{}) {
	for {
		if _, _, err := lines.ReadLine(); err != nil {
			return
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}
