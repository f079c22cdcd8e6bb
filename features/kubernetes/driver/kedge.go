// SPDX-License-Identifier: Apache-2.0

// The fields of Kedge's objects that the controller reads, and how it marks its own.

package main

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"fmt"
	"strings"

	"kedge/rest"
)

const (
	labelCluster = "kubernetes-cluster" // the UID of the namespace kube-system
	labelObject  = "kubernetes-uid"     // the UID of the claim or the Service
)

type resource struct {
	Name, Project string
	Revision      json.Number
}

func (r *resource) base() *resource { return r }

type vm struct {
	resource
	Spec struct {
		BIOSUUID string `json:"bios-uuid"`
	}
	Status struct {
		UUID, State, Node, Reason string
		ReasonCode                string `json:"reason_code"`
		Deleting                  bool
	}
}

type volume struct {
	resource
	Spec   struct{ Labels map[string]string }
	Health struct{ State, Needs, Reason string }
	Status struct {
		Size        int64
		GrowTo      int64 `json:"grow_to"`
		VM, Problem string
		Detaching   bool
		Exported    bool
		Filling     bool
		Attachment  struct {
			Owner, Serial string
			Plugged       bool
		}
	}
}

type balancer struct {
	resource
	Spec struct {
		Address string
		Labels  map[string]string
	}
	Status struct{ Node, Error, Detail string }
}

// listInProject omits other projects, in which the token may have a role too.
func listInProject[T any, P interface {
	*T
	base() *resource
}](c *controller, plural string) (map[string]P, error) {
	all, err := rest.List[T](c.kedge, plural)
	found := map[string]P{}
	for _, item := range all {
		if r := P(item).base(); r.Project == c.project {
			found[r.Name] = item
		}
	}
	return found, err
}

// derivedName has 20 characters, so that a volume's name is also its disk's serial number.
func derivedName(prefix string, parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "/")))
	return (prefix + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])))[:20]
}

// document returns the part that the controller's volumes and load balancers have in common.
func (p *pass) document(kind, name string, origin *metadata) object {
	return object{"kind": kind, "name": name, "project": p.project, "description": "Kubernetes " + origin.String(),
		"labels": object{labelCluster: p.clusterID, labelObject: origin.UID}}
}

// post and remove make all changes in Kedge, so that a deposed leader makes none from what it has read earlier.
func (p *pass) post(path string, params object) error {
	if err := p.election.confirm(); err != nil {
		return err
	}
	return p.kedge.Post(path, params, nil)
}

func (p *pass) remove(plural string, r *resource) error {
	if err := p.election.confirm(); err != nil {
		return err
	}
	return p.kedge.Delete(plural, r.Name, r.Revision)
}

// apply fails if the object no longer has the revision. The revision "0" requires that it does not exist.
func (p *pass) apply(document object, revision json.Number) error {
	precondition := object{"kind": document["kind"], "name": document["name"], "revision": revision}
	params := object{"documents": []object{document}, "preconditions": []object{precondition}}
	err := p.post("/v1/apply", params)
	if refusal, ok := err.(*rest.Error); ok { // an event's reader has seen no document
		refusal.Text = strings.TrimPrefix(refusal.Text, "document 1: ")
	}
	return err
}

// usableVolume returns a volume that exists and does not belong to another Kubernetes cluster.
func (p *pass) usableVolume(name string) (*volume, error) {
	v := p.volumes[name]
	if v == nil {
		return nil, fmt.Errorf("Kedge's project '%s' has no volume '%s'; restore it under that name", p.project, name)
	} else if cluster := v.Spec.Labels[labelCluster]; cluster != "" && cluster != p.clusterID {
		return nil, fmt.Errorf("Kedge's volume '%s' belongs to another Kubernetes cluster; to take it over, remove its "+
			"label %s", name, labelCluster)
	}
	return v, nil
}
