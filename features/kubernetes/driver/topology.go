// SPDX-License-Identifier: Apache-2.0

// Labels each Node with the Kedge node that runs its VM, and with that node's zone.

package main

import (
	"cmp"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	labelHost = domain + "/host"
	// The zone that the driver has set. Any other is an administrator's, and stays.
	annotationZone = domain + "/zone"

	labelValueMax = 63
)

var notInLabels = regexp.MustCompile(`[^A-Za-z0-9._-]`)

func labelValue(text string) string {
	text = notInLabels.ReplaceAllString(text, "-")
	return strings.Trim(text[:min(len(text), labelValueMax)], "._-")
}

// readZones treats a Kedge node without a zone as a zone of its own, like Kedge's placement.
func (p *pass) readZones() error {
	var hosts struct{ Nodes []struct{ Name, Zone string } }
	err := p.kedge.Read("/v1/nodes", &hosts)
	p.zones = map[string]string{}
	for _, h := range hosts.Nodes {
		p.zones[h.Name] = cmp.Or(labelValue(h.Zone), labelValue(h.Name))
	}
	return err
}

// syncLabels keeps the last labels while the VM runs nowhere.
func (p *pass) syncLabels(n *node) error {
	labels, annotations := object{}, object{}
	if machine := n.Status.NodeInfo.SystemUUID; machine != n.Annotations[annotationMachine] {
		annotations[annotationMachine] = machine
	}
	if v := p.vmOf(n); v != nil && p.zones[v.Status.Node] != "" {
		if name := labelValue(v.Status.Node); name != n.Labels[labelHost] {
			labels[labelHost] = name
		}
		zone, current := p.zones[v.Status.Node], n.Labels[corev1.LabelTopologyZone]
		if zone != current && (current == "" || current == n.Annotations[annotationZone]) {
			labels[corev1.LabelTopologyZone], annotations[annotationZone] = zone, zone
		}
	}
	if len(labels)+len(annotations) == 0 {
		return nil
	}
	return p.kube.patch(n.meta(), object{"metadata": object{"labels": labels, "annotations": annotations}})
}
