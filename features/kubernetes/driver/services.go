// SPDX-License-Identifier: Apache-2.0

// Gives each LoadBalancer service a Kedge load balancer to the workers' node ports, and deletes the others of this
// Kubernetes cluster. A load balancer has no data, so its labels suffice, and Services need no finalizer.

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"kedge/rest"
)

const (
	balancerClass          = domain + "/load-balancer"
	annotationAddress      = domain + "/address"
	annotationSourceRanges = "service.beta.kubernetes.io/load-balancer-source-ranges"

	kubeletPort = 10250

	// Bounds the load balancers that a Service holds while it looks for a free address.
	takenAddressesMax = 8
)

func (s *service) requestedAddress() string {
	if address := s.Annotations[annotationAddress]; address != "" {
		return address
	}
	//lint:ignore SA1019 Existing manifests and charts still set this field.
	return s.Spec.LoadBalancerIP
}

func (s *service) publishedAddress() string {
	if ingress := s.Status.LoadBalancer.Ingress; len(ingress) > 0 {
		return ingress[0].IP
	}
	return ""
}

func (s *service) restrictsClients() bool {
	ranges := strings.Join(s.Spec.LoadBalancerSourceRanges, ",")
	if ranges == "" {
		ranges = s.Annotations[annotationSourceRanges]
	}
	return ranges != "" && strings.TrimSpace(ranges) != "0.0.0.0/0"
}

// With the policy Local, a worker drops the traffic unless it has a ready pod, which its service proxy reports. Such a
// check is partial, or else a VM set would replace the other workers.
func (s *service) check() object {
	if s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		return object{"type": "http", "port": s.Spec.HealthCheckNodePort, "path": "/healthz", "partial": true}
	}
	return object{"port": kubeletPort}
}

func (p *pass) serves(s *service) bool {
	class := valueOf(s.Spec.LoadBalancerClass)
	return s.Spec.Type == corev1.ServiceTypeLoadBalancer && !s.meta().isDeleting() &&
		(class == balancerClass || class == "" && p.servesEveryService)
}

func (p *pass) syncServices() {
	keep := map[string]string{} // by the Service's UID, the name of its load balancer; "" keeps all that it has
	for _, s := range filter(p.services, p.serves) {
		if s.restrictsClients() { // an existing load balancer would admit everyone
			p.finish(s.meta(), "SyncLoadBalancerFailed", errors.New("Kedge's load balancers cannot restrict their "+
				"clients; remove loadBalancerSourceRanges, and use the site's firewall"))
			p.finish(s.meta(), "SyncLoadBalancerFailed", p.publishAddress(s, ""))
			continue
		}
		name, err := p.syncService(s)
		keep[string(s.UID)] = name
		p.finish(s.meta(), "SyncLoadBalancerFailed", err)
	}
	for name, b := range p.balancers {
		kept, isWanted := keep[b.Spec.Labels[labelObject]]
		if p.isOwn(b) && (!isWanted || kept != "" && kept != name) {
			err := p.remove("load-balancers", b.base())
			p.finish(p.system, "DeleteLoadBalancerFailed", logged(err, p.system, "deleted the load balancer %s", name))
			delete(p.applied, name)
		}
	}
}

// The address is part of the name, so that a new one can be created before the old one is deleted.
func (p *pass) balancerName(serviceUID, address string) string {
	return derivedName("svc-", p.clusterID, serviceUID, address)
}

// isOwn is false for a copy that someone has made of the controller's document, with its labels.
func (p *pass) isOwn(b *balancer) bool {
	return b.Name == p.balancerName(b.Spec.Labels[labelObject], b.Spec.Address)
}

// isTaken reports that the address is another host's, or reserved.
func (b *balancer) isTaken() bool { return b.Status.Detail == "address-taken" }

// balancersOf returns those that could give the Service its address, the best one first. Those whose address is taken
// stay until another one works, so that no pass tries their address again.
func (p *pass) balancersOf(s *service) (found []*balancer) {
	for _, b := range p.balancers {
		if p.isOwn(b) && b.Spec.Labels[labelObject] == string(s.UID) &&
			(s.requestedAddress() == "" || s.requestedAddress() == b.Spec.Address) {
			found = append(found, b)
		}
	}
	rank := func(b *balancer) int {
		if b.Spec.Address == s.publishedAddress() {
			return 0
		} else if !b.isTaken() {
			return 1
		}
		return 2
	}
	slices.SortFunc(found, func(a, b *balancer) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a.Name, b.Name)) })
	return found
}

// syncService returns the name of the load balancer once its address is published.
func (p *pass) syncService(s *service) (string, error) {
	document, err := p.balancerDocument(s)
	balancers := p.balancersOf(s)
	if err != nil {
		return "", err
	} else if len(balancers) == 0 {
		return "", p.createBalancer(s, document)
	}
	b := balancers[0]
	// Clients may know a requested or a published address, so that never changes.
	if b.isTaken() && s.requestedAddress() == "" && b.Spec.Address != s.publishedAddress() &&
		len(balancers) < takenAddressesMax {
		p.report(s.meta(), corev1.EventTypeNormal, "AddressInUse", "another host has the address "+b.Spec.Address)
		return "", p.createBalancer(s, document)
	}
	document["name"], document["address"] = b.Name, b.Spec.Address
	// Kedge compares documents by meaning. Asking it once for each revision also undoes changes by others.
	if state, _ := json.Marshal([]any{b.Revision, document}); p.applied[b.Name] != string(state) {
		if err := p.apply(document, b.Revision); err != nil {
			return "", err
		}
		p.applied[b.Name] = string(state)
	}
	if b.Status.Error != "" {
		return "", fmt.Errorf("Kedge's load balancer '%s': %s", b.Name, b.Status.Error)
	} else if b.Status.Node == "" {
		return "", errPending
	} else if err := p.publishAddress(s, b.Spec.Address); err != nil {
		return "", err
	}
	return b.Name, nil
}

func (p *pass) publishAddress(s *service, address string) error {
	var ingress []object
	if address == s.publishedAddress() {
		return nil
	} else if address != "" {
		ingress = []object{{"ip": address}}
	}
	return p.kube.patchStatus(s.meta(), object{"loadBalancer": object{"ingress": ingress}})
}

// balancerDocument lacks the name and the address.
func (p *pass) balancerDocument(s *service) (object, error) {
	var ports []object
	switch {
	case len(p.workers) == 0:
		return nil, errors.New("set KEDGE_WORKERS to the labels of the workers' VMs")
	case len(s.Spec.IPFamilies) == 1 && s.Spec.IPFamilies[0] != corev1.IPv4Protocol:
		return nil, errors.New("Kedge's load balancers have no IPv6; add IPv4 to ipFamilies")
	}
	for _, port := range s.Spec.Ports {
		suffix, isSupported := map[corev1.Protocol]string{corev1.ProtocolTCP: "", corev1.ProtocolUDP: "/udp"}[port.Protocol]
		if !isSupported || port.NodePort == 0 {
			return nil, fmt.Errorf("port %d must use TCP or UDP and have a node port; check protocol and "+
				"allocateLoadBalancerNodePorts", port.Port)
		}
		ports = append(ports, object{"port": fmt.Sprint(port.Port, suffix), "target": port.NodePort})
	}
	document := p.document("load-balancer", "", s.meta())
	document["ports"], document["match-labels"], document["check"] = ports, p.workers, s.check()
	if s.Spec.SessionAffinity == corev1.ServiceAffinityClientIP {
		document["algorithm"] = "source-hash"
	}
	for field, value := range map[string]string{"network": p.network, "backend-network": p.backendNetwork} {
		if value != "" {
			document[field] = value
		}
	}
	return document, nil
}

// createBalancer never returns nil: only a later pass can see that a node holds the address.
func (p *pass) createBalancer(s *service, document object) (err error) {
	candidates := []string{s.requestedAddress()}
	if candidates[0] == "" {
		if candidates, err = p.freeAddresses(); err != nil {
			return err
		} else if s.publishedAddress() != "" {
			candidates = append([]string{s.publishedAddress()}, candidates...)
		}
	}
	for _, address := range candidates {
		var refusal *rest.Error
		name := p.balancerName(string(s.UID), address)
		document["name"], document["address"] = name, address
		if err = logged(p.apply(document, "0"), s.meta(), "created the load balancer %s at %s", name, address); err == nil {
			return errPending
		} else if s.requestedAddress() != "" || !errors.As(err, &refusal) || refusal.Field != "address" {
			return err
		}
	}
	const advice = "no address is free; add some to the project's addresses or to KEDGE_ADDRESSES"
	if err != nil {
		return fmt.Errorf("%s (the last one: %w)", advice, err)
	}
	return errors.New(advice)
}
