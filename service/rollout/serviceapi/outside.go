package serviceapi

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// checkTimeout limits how long slow nodes can delay a request.
const checkTimeout = 2 * time.Second

// maxPortAllocationRounds limits how often published ports are allocated again because an allocated port is already in use
// on a node.
const maxPortAllocationRounds = 8

// maxRechecks limits how often the checks with nodes, registries and image scanners are repeated because the
// service changed during the checks.
const maxRechecks = 4

// externalChecks holds the results of checking a service change with nodes, registries and image scanners.
type externalChecks struct {
	complete bool // all checks are done, except for ports that are allocated later
	refused  error
	admitted admission.Decision
	images   admission.NodeImages
	ports    orchestrator.BusyPorts // an entry with the value false means that the port was checked and is free
	rounds   int                    // number of times that the nodes were asked about ports
	until    time.Time              // deadline for the nodes to respond
	merged   [2]uint64              // for a canary promotion: the versions of the stable and canary services that were checked
	outdated int                    // number of times that the results were discarded as outdated
}

// keepFor discards the check results of a canary promotion if the stable service or the canary has changed
// since the checks, because the earlier versions may have had different images and ports.
func (a *externalChecks) keepFor(stable, canary *api.Service) error {
	merged := [2]uint64{stable.Version, canary.Version}
	if a.complete && a.merged != merged {
		if a.outdated == maxRechecks {
			return errdefs.ErrConflict.WithMessage(fmt.Sprintf("service %s or its canary %s kept changing while they were being "+
				"checked: try again", stable.Spec.Name, canary.Spec.Name))
		}
		*a = externalChecks{outdated: a.outdated + 1}
	}
	a.merged = merged
	return nil
}

// useKnownCheckResults fills in the results of the image and policy checks if they are already known, so that the
// transaction does not have to run twice.
func useKnownCheckResults(c *control.Control, v *store.View, old *api.Service, ch *change, spec *swarm.ServiceSpec) {
	if ch.Rollback || ch.promotes != "" || volumeapi.ChangesDrivers(old, spec, ch.isDryRun) {
		return
	}
	admitted, known := admission.Unchecked(v)
	if !known {
		return
	}
	var r *api.Revision
	if old != nil {
		r, _ = v.Revisions.Get(old.Revision)
	}
	if images, known := admission.KnownImages(c, r, ch.Spec.TaskTemplate.ContainerSpec.Image, spec); known {
		ch.answers.admitted, ch.answers.images, ch.answers.complete = admitted, images, true
	}
}

// runExternalChecks runs the checks of a service change that need responses from nodes, registries or image scanners, and
// stores the results in ch.
func runExternalChecks(ctx context.Context, c *control.Control, ch *change, made outcome) {
	a, sent, first := &ch.answers, ch.Spec.TaskTemplate.ContainerSpec, !ch.answers.complete
	spec := specs.Copy(made.wanted.spec)
	var nodes sync.WaitGroup // run concurrently, so that nodes get the image query and the port query in one message
	if first && !ch.Rollback {
		nodes.Go(func() {
			var r *api.Revision
			if made.old != nil {
				r, _ = made.view.Revisions.Get(made.old.Revision)
			}
			a.images = admission.FindImages(ctx, c, r, sent.Image, &made.wanted.spec)
		})
	}
	a.refused = askPorts(ctx, c, a, made)
	nodes.Wait()
	a.complete = true
	// A rollback returns to options that have run, and a restore brings its own data.
	if first && a.refused == nil && !ch.Rollback && ch.restored == nil && !ch.plansRestore {
		a.refused = volumeapi.CheckDrivers(ctx, c, made.old, made.next, ch.isDryRun)
	}
	if !first || a.refused != nil || made.wanted.accepted {
		return
	}
	if ch.Rollback {
		sent = spec.TaskTemplate.ContainerSpec
	}
	a.admitted, a.refused = admission.Admit(ctx, c, made.view, made.old, &spec, sent, ch.RegistryAuth)
	if specs.ImageOf(&spec) != specs.ImageOf(&made.wanted.spec) {
		a.images.Found = nil // the image is now pinned to a digest, so the images that nodes have under its tag do not matter
	}
}

// askPorts asks the nodes whether the service's new ingress ports are free, because the routing mesh would
// take over a port from a host program that listens on it. It returns an error if a port that the user
// specified is in use. If a program starts to use the port later, the program's node detects the conflict.
func askPorts(ctx context.Context, c *control.Control, a *externalChecks, made outcome) error {
	if len(made.unasked) == 0 {
		return nil
	}
	if a.rounds++; a.ports == nil {
		a.ports, a.until = orchestrator.BusyPorts{}, time.Now().Add(checkTimeout)
	}
	ctx, cancel := context.WithDeadline(ctx, a.until)
	defer cancel()
	owners, err := c.Ports.InUse(ctx, made.unasked)
	if err != nil {
		// Do not reject the service just because a node does not respond.
		c.Log.Warn("some nodes did not report whether the published ports are free", zap.Error(err))
	}
	for _, p := range made.unasked {
		a.ports[store.PortKey(p.Protocol, uint32(p.Published))] = false
	}
	for _, o := range owners {
		if isUserChosenPort(made.next.Spec.EndpointSpec, o) {
			return portInUseError(o, made.view.Cluster())
		}
		a.ports[store.PortKey(o.Protocol, uint32(o.Port))] = true
	}
	return nil
}

// unasked returns the ports whose availability has not been checked with the nodes yet.
func (a *externalChecks) unasked(ports []api.Port) (out []api.Port) {
	for _, p := range ports {
		if _, ok := a.ports[store.PortKey(p.Protocol, uint32(p.Published))]; !ok {
			out = append(out, p)
		}
	}
	return out
}
