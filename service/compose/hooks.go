package compose

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// refuseOtherHookFields completes the table for pre_start hooks, which may have every field of a container.
func (t table) refuseOtherHookFields() {
	for _, name := range types.ContainerSpecAttributes {
		path := "services.*.pre_start[]." + name
		if _, known := t.field[path]; !known {
			t.field[path] = Field{path, Refused, "a hook inherits this field: set it on the service"}
		}
	}
}

// setHooks converts the lifecycle hooks of a service to labels. The rest of the spec must be complete.
func (c converter) setHooks(path string, s types.ServiceConfig, spec *swarm.ServiceSpec) (wrong error) {
	byStage := map[api.LifecycleStage][]api.LifecycleHook{
		api.PreStart: c.preStartHooks(s), api.PostStart: c.execHooks(s.PostStart), api.PreStop: c.execHooks(s.PreStop),
	}
	for _, stage := range api.LifecycleStages() {
		hooks, at := byStage[stage], path+"."+string(stage)
		switch {
		case len(hooks) == 0:
			continue
		case len(hooks) > api.MaxLifecycleHooks:
			return c.checker.errorAt(at, "%d hooks are too many: the limit is %d", len(hooks), api.MaxLifecycleHooks)
		case spec.Labels[stage.Label()] != "":
			return c.checker.errorAt(at, "the label %s sets these hooks, too: remove one of the two", stage.Label())
		}
		for i, hook := range hooks {
			if err := stage.Check(hook); err != nil {
				wrong = errors.Join(wrong, c.checker.errorAt(fmt.Sprintf("%s[%d]", at, i), "%v", err))
			}
			c.nameSecretsByTarget(hook.Env, s, spec.TaskTemplate.ContainerSpec)
		}
		spec.Labels[stage.Label()] = api.EncodeHooks(hooks)
	}
	c.warnOfRepeatedHooks(path, s.PreStart, spec)
	return wrong
}

func (c converter) preStartHooks(s types.ServiceConfig) (hooks []api.LifecycleHook) {
	for _, h := range s.PreStart {
		hook := api.LifecycleHook{
			Command: h.Command, Entrypoint: h.Entrypoint,
			User: h.User, Dir: h.WorkingDir, Env: c.hookEnv(h.Environment), Privileged: h.Privileged,
		}
		// The service's own image may be built or pinned later, and the hook must get the same one.
		if h.Image != s.Image {
			hook.Image = h.Image
		}
		if h.Entrypoint != nil && len(h.Entrypoint) == 0 {
			hook.Entrypoint = []string{""} // Docker Engine reads one empty word as "no entrypoint".
		}
		hooks = append(hooks, hook)
	}
	return hooks
}

func (c converter) execHooks(written []types.ServiceHook) (hooks []api.LifecycleHook) {
	for _, h := range written {
		hooks = append(hooks, api.LifecycleHook{
			Command: h.Command, User: h.User, Dir: h.WorkingDir, Env: c.hookEnv(h.Environment), Privileged: h.Privileged,
		})
	}
	return hooks
}

// hookEnv returns the variables of a hook. A name without a value takes its value from the user's environment.
func (c converter) hookEnv(variables types.MappingWithEquals) (env []string) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if value := variables[name]; value != nil {
			env = append(env, name+"="+*value)
		} else if given, ok := c.env[name]; ok {
			env = append(env, name+"="+given)
		}
	}
	return env
}

// warnOfRepeatedHooks warns if a hook that Docker Compose runs once could run in several tasks at the same time.
func (c converter) warnOfRepeatedHooks(path string, hooks []types.PreStartHook, spec *swarm.ServiceSpec) {
	i := slices.IndexFunc(hooks, func(h types.PreStartHook) bool { return !h.PerReplica })
	if i < 0 {
		return
	}
	_, concurrent := api.JobSize(spec.Mode)
	if api.Global(spec.Mode) || api.Replicas(spec.Mode) > 1 || concurrent > 1 || spec.Labels[api.AutoscaleLabel] != "" {
		c.warn(fmt.Sprintf("%s.pre_start[%d]", path, i), "the hook runs for each task, also for several at the same time: "+
			"confirm that with per_replica: true, or use the label %s for a migration that must run once", api.BeforeLabel)
	}
}
