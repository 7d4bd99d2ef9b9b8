package compose

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func deployment(s swarm.ServiceSpec) map[string]any {
	f := fields{}
	switch m := s.Mode; {
	case m.Global != nil:
		f["mode"] = "global"
	case m.GlobalJob != nil:
		f["mode"] = "global-job"
	case m.ReplicatedJob != nil:
		f["mode"] = "replicated-job"
		if n := m.ReplicatedJob.TotalCompletions; n != nil {
			f["replicas"] = *n
		}
	case m.Replicated != nil && m.Replicated.Replicas != nil:
		f["replicas"] = *m.Replicated.Replicas
	}
	f.set("labels", labels(s.Labels))
	if e := s.EndpointSpec; e != nil && e.Mode != swarm.ResolutionModeVIP {
		f.set("endpoint_mode", string(e.Mode))
	}
	if p := s.TaskTemplate.Placement; p != nil {
		placement := fields{}
		placement.set("constraints", list(p.Constraints))
		placement.set("max_replicas_per_node", p.MaxReplicas)
		var spread []any
		for _, preference := range p.Preferences {
			if preference.Spread != nil {
				spread = append(spread, map[string]any{"spread": preference.Spread.SpreadDescriptor})
			}
		}
		placement.set("preferences", spread)
		f.set("placement", placement)
	}
	f.set("resources", resources(s.TaskTemplate.Resources))
	f.set("restart_policy", restartPolicy(s.TaskTemplate.RestartPolicy))
	f.set("update_config", rolloutOf(s.UpdateConfig))
	f.set("rollback_config", rolloutOf(s.RollbackConfig))
	return f
}

func resources(r *swarm.ResourceRequirements) fields {
	f := fields{}
	if r != nil && r.Limits != nil {
		limits := fields{}
		limits.set("cpus", cores(r.Limits.NanoCPUs))
		limits.set("memory", amount(r.Limits.MemoryBytes))
		limits.set("pids", r.Limits.Pids)
		f.set("limits", limits)
	}
	if r != nil && r.Reservations != nil {
		reserved := fields{}
		reserved.set("cpus", cores(r.Reservations.NanoCPUs))
		reserved.set("memory", amount(r.Reservations.MemoryBytes))
		var generic []any
		for _, g := range r.Reservations.GenericResources {
			if d := g.DiscreteResourceSpec; d != nil {
				generic = append(generic, map[string]any{"discrete_resource_spec": map[string]any{"kind": d.Kind, "value": d.Value}})
			}
		}
		reserved.set("generic_resources", generic)
		f.set("reservations", reserved)
	}
	return f
}

func restartPolicy(p *swarm.RestartPolicy) fields {
	f := fields{}
	if p == nil {
		return f
	}
	if p.Condition != swarm.RestartPolicyConditionAny {
		f.set("condition", string(p.Condition))
	}
	usual := *p
	usual.Delay = nil
	if p.Delay != nil && *p.Delay != api.RestartDelay(&usual) {
		f["delay"] = duration(*p.Delay)
	}
	if p.MaxAttempts != nil {
		f.set("max_attempts", *p.MaxAttempts)
	}
	if p.Window != nil && *p.Window != 0 {
		f["window"] = duration(*p.Window)
	}
	return f
}

func rolloutOf(u *swarm.UpdateConfig) fields {
	f := fields{}
	if u == nil {
		return f
	}
	usual := effectiveRollout(nil)
	if u.Parallelism != usual.Parallelism {
		f["parallelism"] = u.Parallelism
	}
	if u.Delay != 0 {
		f["delay"] = duration(u.Delay)
	}
	if u.FailureAction != usual.FailureAction {
		f.set("failure_action", u.FailureAction)
	}
	if u.Monitor != 0 && u.Monitor != usual.Monitor {
		f["monitor"] = duration(u.Monitor)
	}
	f.set("max_failure_ratio", u.MaxFailureRatio)
	if u.Order != usual.Order {
		f.set("order", u.Order)
	}
	return f
}
