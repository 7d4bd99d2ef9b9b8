package decide

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// A database initializes only an empty directory. If its first task fails halfway, the next task is healthy with a part
// of the data. The nodes report which empty volumes a failed task has filled (api.Reason.NewData).

// longestInitialization is how long after its creation a task may still have been initializing its data.
const longestInitialization = 10 * time.Minute

// failedFirstTask is a task that failed after it had written to empty volumes or host paths.
type failedFirstTask struct {
	id   string
	data []string
	// warned prevents a second warning when an unchanged service is checked again.
	warned bool
}

// findFailedFirstTask returns nil if the service has no such task.
func findFailedFirstTask(o health.Observation) *failedFirstTask {
	for _, t := range o.Tasks {
		data := api.TaskStatusReason(t.Status, o.TaskReasons[t.ID]).NewData
		if len(data) > 0 && t.Labels[api.OneOffLabel] == "" && t.Status.Timestamp.Sub(t.CreatedAt) < longestInitialization {
			return &failedFirstTask{id: t.ID, data: data}
		}
	}
	return nil
}

func (t *failedFirstTask) problem() string {
	return fmt.Sprintf("the first task on the new, empty %s wrote files and failed, so later tasks may use half-initialized data",
		strings.Join(t.data, " and "))
}

// startOver says how to repeat the initialization. It does not suggest "down --volumes", which removes other data, too.
func (t *failedFirstTask) startOver(service string) string {
	steps := []string{"fix the cause", fmt.Sprintf("run 'shoal service rm %s'", service)}
	for _, name := range t.data {
		if path.IsAbs(name) {
			steps = append(steps, "empty "+name+" on its node")
		} else {
			steps = append(steps, fmt.Sprintf("run 'shoal volume rm %s'", name))
		}
	}
	return "to start over, " + strings.Join(steps, ", ") + ", and deploy again"
}

// mayBeHarmless reports whether the failure has an ordinary explanation: the service started before another service was
// ready, or another service may have written the files.
func (t *failedFirstTask) mayBeHarmless(stack *compose.Stack, service *compose.Service) bool {
	startsEarly := slices.ContainsFunc(service.After, func(d compose.Dependency) bool { return d.Condition == compose.Started })
	hasOtherWriter := slices.ContainsFunc(stack.Services, func(other compose.Service) bool {
		return other.Key != service.Key && t.isWrittenBy(other.Spec)
	})
	// Many files have "restart" in place of depends_on. But a service that others depend on is not the one that waits.
	isDependency := slices.ContainsFunc(stack.Services, func(other compose.Service) bool {
		return slices.ContainsFunc(other.After, func(d compose.Dependency) bool {
			return d.Key == service.Key && d.Condition != compose.Applied
		})
	})
	restartsUntilReady := !service.DefaultRestart && !isDependency && len(stack.Services) > 1
	return startsEarly || restartsUntilReady || hasOtherWriter
}

func (t *failedFirstTask) isWrittenBy(spec swarm.ServiceSpec) bool {
	return slices.ContainsFunc(spec.TaskTemplate.ContainerSpec.Mounts, func(m mount.Mount) bool {
		return !m.ReadOnly && slices.Contains(t.data, m.Source)
	})
}

// CheckNewData withholds the success of a service whose first task has failed on new data. It returns a warning instead
// if the failure may be harmless, or if it does not decide the result.
func (f *Follower) CheckNewData(stack *compose.Stack, o health.Observation, ended map[string]bool) (warnings []string) {
	if f.firstTask == nil && stack.Semantics == compose.ComposeSemantics {
		f.firstTask = findFailedFirstTask(o)
	}
	t, name := f.firstTask, f.Service.Spec.Name
	if t == nil {
		return nil
	}
	mayBeHarmless := t.mayBeHarmless(stack, f.Service)
	isEarlier := ended[t.id] || !f.Changed()
	if !mayBeHarmless && !isEarlier {
		f.Converged = false // Services that wait for a healthy database must not start.
		if f.Result == health.Succeeded {
			f.Result, f.Why, f.Culprit = health.Failed, t.problem(), t.id
		}
		if f.Result == health.Failed {
			f.nextStep = t.startOver(name)
			return nil
		}
	}
	if !f.Done() || t.warned || mayBeHarmless && isEarlier {
		return nil
	}
	t.warned = true
	return []string{fmt.Sprintf("service %s: %s: check 'shoal service logs %[1]s'; %[3]s", name, t.problem(), t.startOver(name))}
}
