package serviceapi

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// The autoscaler controls the number of replicas of a service with the label shoal.autoscale. Users may
// change that number explicitly. But a client that deploys a stack file sends the file's number every time,
// which must not count as a change.

// validateAutoscale validates a service's autoscaling labels.
func validateAutoscale(s *swarm.ServiceSpec) error {
	settings, err := autoscale.Parse(s.Labels)
	if err == nil && settings != nil {
		err = settings.Check(&s.TaskTemplate)
	}
	if err != nil {
		return control.Invalid("%v", err)
	}
	if modes := modeNames(s.Mode); settings != nil && s.Mode.Replicated == nil {
		return control.Invalid(
			"label %s=%s: only replicated services can be scaled, and this one is %s: leave the label out, or use --mode replicated",
			api.AutoscaleLabel,
			s.Labels[api.AutoscaleLabel],
			modes[0],
		)
	}
	if settings != nil && settings.MayScaleToZero() && !canScaleFromZero(s) {
		label := settings.ScaleToZeroLabel()
		return control.Invalid("label %s=%s: a service that scales to zero is started by an incoming connection, but no client "+
			"can connect to this service: publish a port in ingress mode, give it a domain with shoal.http, attach it to a "+
			"network with endpoint mode vip, or start the range at 1",
			label, s.Labels[label])
	}
	return nil
}

// canScaleFromZero reports whether clients can reach a service at an address that exists even while the service has
// no tasks.
func canScaleFromZero(s *swarm.ServiceSpec) bool {
	if s.Labels[api.HTTPLabel] != "" {
		return true
	}
	if e := s.EndpointSpec; e != nil {
		if slices.ContainsFunc(e.Ports, func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost }) {
			return true
		}
		if e.Mode == swarm.ResolutionModeDNSRR {
			return false
		}
	}
	return slices.ContainsFunc(s.TaskTemplate.Networks, func(n swarm.NetworkAttachmentConfig) bool {
		_, predefined := api.Predefined(n.Target)
		return !predefined
	})
}

// keepScaled returns the spec that a client sent, with the number of replicas that the autoscaled service
// should get. A number that the client chose deliberately must be within the autoscaling range. old is nil if
// the service does not exist yet. auth is the client's X-Registry-Auth header.
func keepScaled(c *control.Control, sent swarm.ServiceSpec, old *api.Service, auth string) (swarm.ServiceSpec, error) {
	settings, err := autoscale.Parse(sent.Labels)
	if err != nil || settings == nil {
		return sent, nil // validateAutoscale reports the error.
	}
	if old == nil {
		return autoscale.Keep(sent, nil, c.Now()), nil
	}
	if !choseReplicas(&sent, old, auth) {
		return autoscale.Keep(sent, &old.Spec, c.Now()), nil
	}
	r, label := settings.Range(c.Now())
	if n := api.Replicas(sent.Mode); n != r.Clamp(n) {
		return sent, control.Invalid(
			"replicas %d: the autoscaler keeps service %s within %s (%s): choose a number in this range, or change the label; 'shoal service stop %[2]s' stops all tasks",
			n,
			sent.Name,
			r,
			label,
		)
	}
	return sent, nil
}

// wakeForDeployment starts one replica of a sleeping service whose tasks a deployment changes. Otherwise the deployment
// of a broken release would succeed, and the next client would find the failure. A rollback needs no such proof.
func (ch *change) wakeForDeployment(s, old *api.Service, now time.Time) {
	isNewRelease := ch.inDeployment && !ch.Rollback && ch.restored == nil && s.Revision != old.Revision
	if isNewRelease && orchestrator.IsAsleep(old) && orchestrator.IsAsleep(s) && !s.Settings().Stopped {
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		s.Scaled = &api.ScaleStep{To: 1, Why: "a deployment checks its new release", At: now}
	}
}

// wasRead reports whether a client read a spec from the API, modified it and sent it back. Such a spec
// contains the defaults that specs.Normalize adds, such as the runtime. Clients that build specs themselves,
// such as docker stack deploy, leave the runtime empty.
func wasRead(s *swarm.ServiceSpec) bool { return s.TaskTemplate.Runtime != "" }

// choseReplicas reports whether a client deliberately chose the number of replicas that it sent, as "service
// scale" does. Terraform sends specs from files that look as if they had been read from the API. Unlike
// "service scale", it also sends registry credentials every time. In that case, a number that equals the
// file's previous number is not a deliberate choice.
func choseReplicas(sent *swarm.ServiceSpec, old *api.Service, auth string) bool {
	if !wasRead(sent) || sent.Mode.Replicated == nil {
		return false
	}
	n := api.Replicas(sent.Mode)
	return n != api.Replicas(old.Spec.Mode) && (auth == "" || uint64(n) != old.FileReplicas)
}

// fileReplicas returns the replica count to remember as the count in the client's stack file
// (Service.FileReplicas) after the client has sent a spec. A spec that was read from the API does not carry a
// file's replica count if it has the service's current count, or if no registry credentials were sent with
// it.
func fileReplicas(sent *swarm.ServiceSpec, old *api.Service, auth string) uint64 {
	if sent.Labels[api.AutoscaleLabel] == "" {
		return 0
	}
	given := sent.Mode.Replicated != nil && sent.Mode.Replicated.Replicas != nil
	n := uint64(api.Replicas(sent.Mode))
	switch {
	case old == nil && !given:
		return 0
	case old == nil:
		return n
	case !given, old.FileReplicas > 0 && wasRead(sent) && (auth == "" || n == uint64(api.Replicas(old.Spec.Mode))):
		return old.FileReplicas
	}
	return n
}

// ScaleWarnings returns a warning if an autoscaled service has a different number of replicas than the spec
// that a client sent.
func ScaleWarnings(c *control.Control, ref string, sent *swarm.ServiceSpec) []string {
	s, err := control.FindService(c.View(), ref)
	if err != nil || s.Spec.Labels[api.AutoscaleLabel] == "" || sent.Mode.Replicated == nil || sent.Mode.Replicated.Replicas == nil {
		return nil
	}
	given, n := api.Replicas(sent.Mode), api.Replicas(s.Spec.Mode)
	if given == n || wasRead(sent) && uint64(given) != s.FileReplicas {
		return nil
	}
	if settings, err := autoscale.Parse(s.Spec.Labels); err == nil && settings != nil {
		if r, label := settings.Range(c.Now()); n == r.Clamp(given) {
			return []string{fmt.Sprintf("service %s has %d replicas, not %d: the autoscaler keeps it within %s (%s)", s.Spec.Name, n, given, r, label)}
		}
	}
	return []string{fmt.Sprintf("service %s has %d replicas, not %d: it is autoscaled by %s=%s, and the number in the stack file "+
		"is only the initial value", s.Spec.Name, n, given, api.AutoscaleLabel, s.Spec.Labels[api.AutoscaleLabel])}
}

// explainAutoscaling returns the autoscaler's state for a service. It returns nil if the service is not
// autoscaled or is stopped.
func explainAutoscaling(c *control.Control, s *api.Service) *api.Autoscaling {
	settings, err := autoscale.Parse(s.Spec.Labels)
	if err != nil || settings == nil || s.Settings().Stopped {
		return nil
	}
	n := api.Replicas(s.Spec.Mode)
	r, _ := settings.Range(c.Now())
	a := api.Autoscaling{Min: r.Min, Max: r.Max, Wants: n, Why: "this manager has just become the leader, and is waiting for metrics"}
	if c.Scaling != nil {
		if seen, ok := c.Scaling(s.ID); ok {
			a = seen
		}
	}
	a.Replicas, a.Last = n, s.Scaled
	return &a
}
