// SPDX-License-Identifier: Apache-2.0

// The controller: passes that read both APIs and take the next step for every object.

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kedge/rest"
)

const (
	passGap       = 500 * time.Millisecond // lets changes accumulate
	retryInterval = 2 * time.Second        // after a pass that left work; doubles up to idleInterval
	idleInterval  = 15 * time.Second       // Kedge's changes are noticed only by a pass
)

// errPending means that a step needs another pass, although nothing is wrong.
var errPending = errors.New("some changes are still in progress")

// controller keeps nothing between passes that it could not lose.
type controller struct {
	config
	kube     *kube
	kedge    *rest.Client
	election election
	machine  string               // the UUID in this machine's firmware; "" if it has none
	system   *metadata            // the namespace kube-system, once it is known
	reported map[string]time.Time // by the object's UID and the message
	applied  map[string]string    // by load balancer, the revision and the document that were last found equal
	metrics  metrics
}

type pass struct {
	*controller
	clusterID string
	outcome   error // the last failure, or else errPending, or nil
	counts    counts

	claims      []*claim
	pvs         []*persistentVolume
	classes     []*storageClass
	attachments []*volumeAttachment
	nodes       []*node
	services    []*service

	vms       map[string]*vm
	volumes   map[string]*volume
	balancers map[string]*balancer
	sets      map[string]*vmSet
	zones     map[string]string // by Kedge node
}

func runController(args []string) (err error) {
	flags := flag.NewFlagSet("kedge-kubernetes controller", flag.ExitOnError)
	directory := flags.String("directory", "/etc/kedge-kubernetes", "the directory of the tokens and CA certificates")
	once := flags.Bool("once", false, "run one pass, and fail unless nothing is left to do")
	sysfs := flags.String("sysfs", "/sys", "where sysfs is mounted")
	parse(flags, args)
	uuid, err := os.ReadFile(*sysfs + "/class/dmi/id/product_uuid")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c := &controller{machine: strings.ToLower(strings.TrimSpace(string(uuid))), reported: map[string]time.Time{},
		applied: map[string]string{}}
	if c.config, err = readConfig(*directory); err != nil {
		return err
	} else if c.kedge, err = c.kedgeClient(); err != nil {
		return err
	} else if c.kube, err = c.kubeClient(); err != nil {
		return err
	}
	hostname, _ := os.Hostname() // a pod's is its name
	c.election = election{kube: c.kube, identity: hostname + "_" + c.machine, lease: singleton(kindLease)}
	defer c.election.resign()
	if *once {
		return c.runPass()
	} else if err = c.metrics.listen(c.metricsAddress); err != nil {
		return fmt.Errorf("KEDGE_METRICS_ADDRESS: %w; use a free address such as :9747", err)
	}
	c.serve()
	return nil
}

// serve returns after SIGTERM, once the pass has ended.
func (c *controller) serve() {
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	changed := make(chan struct{}, 1)
	for _, of := range []kind{kindClaim, kindPV, kindAttachment, kindNode, kindService} {
		go c.kube.watch(of, changed)
	}
	log.Printf("kedge-kubernetes %s: serving with Kedge's project '%s'", version, c.project)
	for retry := retryInterval; stop.Err() == nil; time.Sleep(passGap) {
		wait := idleInterval
		if err := c.runPass(); err == errStandby {
			wait = renewInterval
		} else if err == nil {
			retry = retryInterval
		} else if retry < idleInterval {
			wait, retry = retry, 2*retry
		}
		if c.idle(stop, wait, changed) {
			retry = retryInterval
		}
	}
}

// idle reports whether a change has ended the wait.
func (c *controller) idle(stop context.Context, wait time.Duration, changed <-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(stop, wait)
	defer cancel()
	for {
		select {
		case <-changed:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(time.Second):
			_ = c.election.keepAlive() // the next pass tries to acquire it again
		}
	}
}

func (c *controller) runPass() error {
	p := &pass{controller: c, counts: counts{failures: map[string]int{}}}
	defer c.metrics.record(&p.counts)
	c.forgetOldReports()
	if err := p.read(); err == errStandby {
		return err
	} else if err != nil {
		p.warn(c.system, "KedgeUnavailable", err)
		c.election.resign() // a standby may be better off
		return err
	}
	p.counts.syncedAt, p.counts.isLeader = time.Now().Unix(), true
	for _, n := range p.nodes {
		p.finish(n.meta(), "NodeCleanupFailed", p.syncNode(n))
		p.finish(n.meta(), "NodeTaintFailed", p.syncTaint(n))
		p.finish(n.meta(), "NodeLabelFailed", p.syncLabels(n))
	}
	p.releaseFenced()
	p.syncAttachments()
	p.syncDrains()
	for _, claim := range p.claims {
		p.finish(claim.meta(), "ProvisioningFailed", p.provision(claim))
		p.finish(claim.meta(), "VolumeResizeFailed", p.grow(claim))
		p.finish(claim.meta(), "VolumeUnhealthy", p.explain(claim))
		p.finish(claim.meta(), "VolumeReplaceFailed", p.replace(claim))
	}
	for _, pv := range p.pvs {
		p.finish(pv.meta(), "VolumeFailedDelete", p.reclaim(pv))
	}
	p.syncServices()
	return p.outcome
}

// finish records the result of a step. An object that has changed meanwhile is only looked at again.
func (p *pass) finish(m *metadata, reason string, err error) {
	if renewal := p.election.keepAlive(); err == nil {
		err = renewal
	}
	if err == errPending || err == errStandby ||
		hasReason(err, metav1.StatusReasonConflict, metav1.StatusReasonAlreadyExists, metav1.StatusReasonNotFound) {
		if p.outcome == nil {
			p.outcome = errPending
		}
	} else if err != nil {
		p.outcome = fmt.Errorf("%v: %w", m, err)
		p.warn(m, reason, err)
	}
}

// read fails unless it has everything. Kubernetes comes first: a Kedge object exists before the Kubernetes object that
// refers to it, so its absence from a later list means that it was deleted.
func (p *pass) read() (err error) {
	var system metav1.PartialObjectMetadata
	if err = p.kube.get(systemNamespace(), &system); err != nil {
		return err
	}
	p.system, p.clusterID = &metadata{kindNamespace, &system.ObjectMeta}, string(system.UID)
	for _, step := range []func() error{
		p.election.acquire,
		func() error { return list(p.kube, kindClaim, "", &p.claims) },
		func() error { return list(p.kube, kindPV, "", &p.pvs) },
		func() error { return list(p.kube, kindClass, "", &p.classes) },
		func() error { return list(p.kube, kindAttachment, "", &p.attachments) },
		func() error { return list(p.kube, kindNode, "", &p.nodes) },
		func() error { return list(p.kube, kindService, "", &p.services) },
		func() (err error) { p.kedge.Token, err = p.token("kedge-token"); return },
		func() (err error) { p.vms, err = listInProject[vm](p.controller, "vms"); return },
		func() (err error) { p.volumes, err = listInProject[volume](p.controller, "volumes"); return },
		func() (err error) { p.balancers, err = listInProject[balancer](p.controller, "load-balancers"); return },
		func() (err error) { p.sets, err = listInProject[vmSet](p.controller, "vm-sets"); return },
		p.readZones,
		p.checkScope,
	} {
		if err = step(); err != nil {
			return err
		} else if err = p.election.keepAlive(); err != nil {
			return err
		}
	}
	return nil
}
