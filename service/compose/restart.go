package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// rewriteRestart sets the mode and the restart policy of a service.
//
// A service that another service waits for with service_completed_successfully becomes a job, which runs once for
// each change of its spec. Any other service may be a server, so it stays replicated, and is replaced if its node is
// lost. Without a restart field it restarts on failure: a server then survives a reboot of its node, and a step that
// exits with 0 does not run again. A service that is known to be a server restarts after any exit, so that the managers
// count an exit with 0 as a failed update, and keep the old task.
func (r *rewriter) rewriteRestart(key string, s *types.ServiceConfig) {
	declaredJob := strings.HasSuffix(s.Deploy.Mode, "-job")
	becomesJob := !declaredJob && r.awaited[key]
	if becomesJob {
		path := "services." + key
		s.Deploy.Mode = cmp.Or(s.Deploy.Mode, "replicated") + "-job"
		if s.Deploy.UpdateConfig != nil || s.Deploy.RollbackConfig != nil {
			r.warn(path+".deploy", "update_config and rollback_config are ignored: the service is a job, because another service waits for it to complete")
			s.Deploy.UpdateConfig, s.Deploy.RollbackConfig = nil, nil
		}
		if s.Restart == "always" || s.Restart == "unless-stopped" {
			r.warn(path+".restart", "%s applies only until the service has completed, because another service waits for it to complete", s.Restart)
		}
	}
	switch {
	case s.Deploy.RestartPolicy != nil:
		// Docker Compose also accepts the values of the restart field here.
		policy := *s.Deploy.RestartPolicy
		policy.Condition = cmp.Or(map[string]string{"always": "any", "unless-stopped": "any", "no": "none"}[policy.Condition], policy.Condition)
		s.Deploy.RestartPolicy = &policy
	case s.Restart == "no", s.Restart == "" && becomesJob:
		s.Deploy.RestartPolicy = &types.RestartPolicy{Condition: string(swarm.RestartPolicyConditionNone)}
	case s.Restart == "" && !declaredJob && isServer(s):
		s.Restart = "always"
	case s.Restart == "" && !declaredJob:
		s.Restart = "on-failure"
	}
}

// isServer reports whether the Compose file gives a service a published port or a route, as health.IsServer does for a spec.
func isServer(s *types.ServiceConfig) bool {
	routed := func(labels types.Labels) bool { return api.RoutesHTTP(labels) || api.TraefikRoutes(labels) }
	return len(s.Ports) > 0 || routed(s.Labels) || routed(s.Deploy.Labels)
}

// awaitedServices returns the services that another service waits for to complete. Services of inactive profiles
// count too, so that the mode does not depend on the chosen profiles.
func (p *Project) awaitedServices() map[string]bool {
	awaited := map[string]bool{}
	for _, services := range []types.Services{p.model.Services, p.model.DisabledServices} {
		for _, s := range services {
			for key, d := range s.DependsOn {
				awaited[key] = awaited[key] || d.Condition == types.ServiceConditionCompletedSuccessfully
			}
		}
	}
	return awaited
}

// setUpdateDefaults fills in the update settings that the Compose file leaves out: a failed update is rolled back, and
// a new task starts before the old task stops if both can run at the same time.
//
// A service with a volume is rolled back too. A database that refuses the files of another major version leaves them
// unchanged, so the rollback ends the outage. A paused update would leave the service down in every case.
func (s *Service) setUpdateDefaults(runsAlone bool) {
	spec := &s.Spec
	if api.Job(spec.Mode) {
		return
	}
	s.DefaultUpdate = spec.UpdateConfig == nil
	spec.UpdateConfig = cmp.Or(spec.UpdateConfig, &swarm.UpdateConfig{Parallelism: 1})
	spec.RollbackConfig = cmp.Or(spec.RollbackConfig, &swarm.UpdateConfig{Parallelism: 1})
	update, rollback := spec.UpdateConfig, spec.RollbackConfig
	update.FailureAction = cmp.Or(update.FailureAction, swarm.UpdateFailureActionRollback)
	s.DefaultOrder = update.Order == "" && rollback.Order == ""
	order := swarm.UpdateOrderStopFirst
	if !runsAlone && canOverlap(spec) && rollback.Order != swarm.UpdateOrderStopFirst {
		order = swarm.UpdateOrderStartFirst
	}
	update.Order = cmp.Or(update.Order, order)
	rollback.Order = cmp.Or(rollback.Order, update.Order)
}

// canOverlap reports whether two tasks of a service can run at the same time without sharing data or a resource of
// their node.
func canOverlap(spec *swarm.ServiceSpec) bool {
	settings := api.SelectSettings(spec.Labels, func(api.Setting) bool { return true })
	usesNode := settings.Privileged || len(settings.Devices) > 0 || settings.GPUs != 0 || len(settings.HostNamespaces) > 0
	hasData := slices.ContainsFunc(spec.TaskTemplate.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Type != mount.TypeTmpfs })
	onHost := slices.ContainsFunc(spec.TaskTemplate.Networks, func(n swarm.NetworkAttachmentConfig) bool { return n.Target == "host" })
	hostPorts := slices.ContainsFunc(copied(spec.EndpointSpec).Ports, func(p swarm.PortConfig) bool {
		return p.PublishMode == swarm.PortConfigPublishModeHost
	})
	return !settings.Exclusive && !usesNode && !hasData && !onHost && !hostPorts
}

// Pull says when a deployment asks the registry whether the tag of an unchanged image has moved.
type Pull string

// The values of Pull. The zero value leaves the decision to the deployment's options.
const (
	PullAlways Pull = "always"
	PullNever  Pull = "never"
)

func pullPolicy(policy string) Pull {
	switch policy {
	case "", types.PullPolicyBuild, types.PullPolicyMissing, types.PullPolicyIfNotPresent:
		return ""
	case types.PullPolicyNever:
		return PullNever
	}
	return PullAlways // The cluster does not record when a tag was last looked up, so daily and weekly mean always.
}
