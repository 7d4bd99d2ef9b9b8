package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// rollout converts the update_config or rollback_config of a service's deploy section.

func rollout(u *types.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		return nil
	}
	config := &swarm.UpdateConfig{
		Parallelism: 1, Delay: time.Duration(u.Delay), FailureAction: u.FailureAction,
		Monitor: time.Duration(u.Monitor), MaxFailureRatio: u.MaxFailureRatio, Order: u.Order,
	}
	if u.Parallelism != nil {
		config.Parallelism = *u.Parallelism
	}
	return config
}

func (c converter) mode(path string, s types.ServiceConfig, d *types.DeployConfig) (swarm.ServiceMode, error) {
	given, field := d.Replicas, ".deploy.replicas"
	if given == nil {
		given, field = s.Scale, ".scale"
	} else if s.Scale != nil && *s.Scale != *given {
		return swarm.ServiceMode{}, c.checker.errorAt(path+".scale", "conflicts with deploy.replicas, which is %d", *given)
	}
	var replicas *uint64
	if given != nil {
		if *given < 0 {
			return swarm.ServiceMode{}, c.checker.errorAt(path+field, "invalid number of replicas %d: must not be negative", *given)
		}
		n := uint64(*given)
		replicas = &n
	}
	if replicas != nil && strings.HasPrefix(d.Mode, "global") {
		return swarm.ServiceMode{}, c.checker.errorAt(path+field, "replicas can only be used with replicated or replicated-job mode")
	}
	switch d.Mode {
	case "", "replicated":
		return swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: replicas}}, nil
	case "global":
		return swarm.ServiceMode{Global: &swarm.GlobalService{}}, nil
	case "replicated-job":
		return swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: replicas, TotalCompletions: replicas}}, nil
	case "global-job":
		return swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}, nil
	}
	return swarm.ServiceMode{}, c.checker.errorAt(path+".deploy.mode", "unknown mode %q: use replicated, global, replicated-job or global-job", d.Mode)
}

// resources converts deploy.resources and the equivalent fields of Compose file version 2, such as mem_limit.
func (c converter) resources(path string, s types.ServiceConfig, d *types.DeployConfig) (*swarm.ResourceRequirements, error) {
	out := &swarm.ResourceRequirements{}
	if l := d.Resources.Limits; l != nil {
		out.Limits = &swarm.Limit{NanoCPUs: c.cpus(path+".deploy.resources.limits.cpus", l.NanoCPUs), MemoryBytes: int64(l.MemoryBytes), Pids: l.Pids}
	}
	if r := d.Resources.Reservations; r != nil {
		out.Reservations = &swarm.Resources{NanoCPUs: c.cpus(path+".deploy.resources.reservations.cpus", r.NanoCPUs), MemoryBytes: int64(r.MemoryBytes)}
		for _, g := range r.GenericResources {
			var resource swarm.GenericResource
			if spec := g.DiscreteResourceSpec; spec != nil {
				resource.DiscreteResourceSpec = &swarm.DiscreteGenericResource{Kind: spec.Kind, Value: spec.Value}
			}
			out.Reservations.GenericResources = append(out.Reservations.GenericResources, resource)
		}
	}
	old := func(field string, value int64, into *int64) error {
		if *into != 0 && *into != value {
			return c.checker.errorAt(path+"."+field, "conflicts with a different value in deploy.resources")
		}
		*into = value
		return nil
	}
	if s.CPUS != 0 || s.MemLimit != 0 || s.PidsLimit > 0 {
		if out.Limits == nil {
			out.Limits = &swarm.Limit{}
		}
		if s.CPUS != 0 {
			if err := old("cpus", nano(s.CPUS), &out.Limits.NanoCPUs); err != nil {
				return nil, err
			}
		}
		if s.MemLimit != 0 {
			if err := old("mem_limit", int64(s.MemLimit), &out.Limits.MemoryBytes); err != nil {
				return nil, err
			}
		}
		if s.PidsLimit > 0 {
			if err := old("pids_limit", s.PidsLimit, &out.Limits.Pids); err != nil {
				return nil, err
			}
		}
	}
	if s.MemReservation != 0 {
		if out.Reservations == nil {
			out.Reservations = &swarm.Resources{}
		}
		if err := old("mem_reservation", int64(s.MemReservation), &out.Reservations.MemoryBytes); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// cpus returns the exact CPU amount that is written in the Compose file, in billionths of a CPU.
func (c converter) cpus(path string, read types.NanoCPUs) int64 {
	if r, ok := new(big.Rat).SetString(c.checker.cpus[path]); ok {
		return billionths(r)
	}
	return nano(float32(read))
}

func billionths(r *big.Rat) int64 {
	r.Mul(r, big.NewRat(1e9, 1))
	return new(big.Int).Div(r.Num(), r.Denom()).Int64()
}

// nano converts a CPU amount to billionths of a CPU. The 32-bit float from compose-go is inexact, so nano
// uses the shortest decimal number that parses to the same float, which is the number in the Compose file.
func nano(cpus float32) int64 {
	r, ok := new(big.Rat).SetString(strconv.FormatFloat(float64(cpus), 'f', -1, 32))
	if !ok {
		return 0
	}
	return billionths(r)
}

func (c converter) restart(path, restart string, policy *types.RestartPolicy) (*swarm.RestartPolicy, error) {
	if policy != nil {
		return &swarm.RestartPolicy{
			Condition: swarm.RestartPolicyCondition(policy.Condition), Delay: durationPointer(policy.Delay),
			MaxAttempts: policy.MaxAttempts, Window: durationPointer(policy.Window),
		}, nil
	}
	name, count, counted := strings.Cut(restart, ":")
	if counted && name != "on-failure" {
		return nil, c.checker.errorAt(path+".restart", "maximum retry count cannot be used with restart policy '%s'", name)
	}
	switch name {
	case "":
		return nil, nil
	case "no":
		const text = "%s: %s.restart is ignored: use deploy.restart_policy.condition none; " + upHint
		c.Warnings = append(c.Warnings, fmt.Sprintf(text, c.checker.at(path+".restart"), path))
		return nil, nil
	case "always", "unless-stopped":
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny}, nil
	case "on-failure":
		var attempts uint64
		if counted {
			var err error
			if attempts, err = strconv.ParseUint(count, 10, 32); err != nil {
				return nil, c.checker.errorAt(path+".restart", "maximum retry count must be an integer")
			}
		}
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure, MaxAttempts: &attempts}, nil
	}
	return nil, c.checker.errorAt(path+".restart", "unknown restart policy %q", restart)
}

func (c converter) dependencies(path string, all types.DependsOnConfig) ([]Dependency, error) {
	var list []Dependency
	var wrong error
	for _, key := range slices.Sorted(maps.Keys(all)) {
		d := Dependency{Key: key, Condition: Condition(all[key].Condition), Optional: !all[key].Required}
		d.Restart = all[key].Restart && c.semantics == ComposeSemantics
		if d.Condition == "" {
			d.Condition = Started
		}
		switch d.Condition {
		case Started, Healthy, Completed:
		default:
			wrong = errors.Join(wrong, c.checker.errorAt(path+".depends_on."+key+".condition", "unknown condition %q", d.Condition))
			continue
		}
		if on, ok := c.model.Services[key]; !ok {
			if !d.Optional {
				wrong = errors.Join(wrong, c.missingDependency(path+".depends_on", key))
			}
			continue
		} else if d.Condition == Completed && (on.Deploy == nil || !strings.HasSuffix(on.Deploy.Mode, "-job")) {
			wrong = errors.Join(wrong, c.checker.errorAt(path+".depends_on."+key, "service %q is not a job and never completes: "+
				`set its deploy.mode to replicated-job or global-job, or deploy with "shoal up"`, key))
		}
		list = append(list, d)
	}
	return list, wrong
}

// missingDependency handles a required dependency on a service that is not deployed. Docker Compose refuses it. Under
// SwarmSemantics it is only a warning, because docker stack deploy ignores depends_on.
func (c converter) missingDependency(path, key string) error {
	const undefined = "the Compose files do not define a service named %q%s"
	hint := ""
	if near := nearest.Word(key, slices.Sorted(maps.Keys(c.model.Services))); near != "" {
		hint = "; did you mean " + near + "?"
	}
	if c.semantics != ComposeSemantics {
		c.warn(path, undefined, key, cmp.Or(hint, "; if the service belongs to another stack, the deployment does not wait for it"))
		return nil
	}
	if disabled, ok := c.model.DisabledServices[key]; ok {
		return c.checker.errorAt(path, "service %q is not enabled: enable one of its profiles (%s), or add required: false",
			key, strings.Join(disabled.Profiles, ", "))
	}
	return c.checker.errorAt(path, undefined, key, cmp.Or(hint, ": remove the dependency, or add required: false"))
}
