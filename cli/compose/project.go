package compose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// project joins the Compose files of a project with its services in the cluster.
type project struct {
	stack.Project
	cli *command.CLI
	// services has the deployed services, sorted by name.
	services []*deployed
}

// deployed is a service in the cluster.
type deployed struct {
	swarm.Service
	// key is the service's name in the Compose files.
	key string
	// containers is sorted by name. oneOffs has the containers of "run" and of pre-update commands.
	containers, oneOffs []container
	// tasks also has the tasks that were replaced.
	tasks []container
}

func (s *deployed) isStopped() bool    { return manage.IsStopped(s.Spec) }
func (s *deployed) isOnlyForRun() bool { return api.IsOnlyForRun(s.Spec.Labels) }

// isActive reports whether a container of the service runs or is about to run.
func (s *deployed) isActive() bool {
	return slices.ContainsFunc(s.containers, func(c container) bool { return c.state != stateExited })
}

// isOnDemand reports whether the cluster decides when the service has containers.
func (s *deployed) isOnDemand() bool {
	return s.isScheduled() || s.Spec.Labels[api.AutoscaleLabel] != ""
}

func (s *deployed) isScheduled() bool {
	return s.Spec.Labels[api.ScheduleLabel] != "" || s.Spec.Labels["swarm.cronjob.enable"] != ""
}

// hasExited reports whether all containers of the service have exited, and nothing will start them again.
func (s *deployed) hasExited() bool { return len(s.containers) > 0 && !s.isActive() && !s.isOnDemand() }

// hasCompleted reports whether the service is a job that has done its work.
func (s *deployed) hasCompleted() bool {
	return api.Job(s.Spec.Mode) && s.hasExited() && !slices.ContainsFunc(s.containers, func(c container) bool { return c.exitCode != 0 })
}

func (s *deployed) running() []container {
	return slices.DeleteFunc(slices.Clone(s.containers), func(c container) bool { return c.state != stateRunning })
}

func openProject(ctx context.Context, cli *command.CLI, in command.Input) (*project, error) {
	found, err := stack.OpenProject(ctx, cli, forStack(in, nil))
	if err != nil {
		return nil, err
	}
	p := &project{Project: *found, cli: cli}
	return p, p.refresh(ctx)
}

// openServices opens a project, and returns the deployed services that the names select.
func openServices(ctx context.Context, cli *command.CLI, in command.Input, names []string) (*project, []*deployed, error) {
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return nil, nil, err
	}
	services, err := p.selected(names)
	return p, services, err
}

// refresh reads the services and their tasks again. It replaces the elements of p.services, and does not change them.
func (p *project) refresh(ctx context.Context) error {
	var services []api.ServiceWithReason
	var tasks []api.TaskWithReason
	err := client.Together(
		func() (err error) {
			services, err = p.cli.Cluster().ServicesWithReasons(ctx, observe.StackFilter(p.Stack))
			return err
		},
		func() (err error) {
			tasks, err = p.cli.Cluster().TasksWithReasons(ctx, observe.StackFilter(p.Stack))
			return err
		},
	)
	if err != nil {
		return err
	}
	byService := map[string][]swarm.Task{}
	for _, t := range tasks {
		byService[t.ServiceID] = append(byService[t.ServiceID], t.Task)
	}
	p.services = nil
	for _, s := range services {
		p.services = append(p.services, newDeployed(s.Service, p.keyOf(s.Spec.Name), byService[s.ID]))
	}
	slices.SortFunc(p.services, func(a, b *deployed) int { return strings.Compare(a.key, b.key) })
	return nil
}

func (p *project) fullName(key string) string { return compose.ServiceName(p.Stack, key) }

func (p *project) keyOf(fullName string) string {
	for _, o := range p.Outline {
		if p.fullName(o.Key) == fullName {
			return o.Key
		}
	}
	return strings.TrimPrefix(fullName, p.Stack+"_")
}

// find returns a deployed service, or nil.
func (p *project) find(key string) *deployed {
	for _, s := range p.services {
		if s.Spec.Name == p.fullName(key) {
			return s
		}
	}
	return nil
}

// outline returns what the Compose files say about a service. isDefined is false for an orphan.
func (p *project) outline(key string) (_ compose.ServiceOutline, isDefined bool) {
	for _, o := range p.Outline {
		if o.Key == key {
			return o, true
		}
	}
	return compose.ServiceOutline{}, false
}

// hasFiles reports whether the Compose files decide which services belong to the project.
func (p *project) hasFiles() bool { return p.Outline != nil && !p.ByName }

func (p *project) isOrphan(s *deployed) bool {
	_, isDefined := p.outline(s.key)
	return p.hasFiles() && !isDefined
}

// check returns an error for a name that is neither in the Compose files nor in the cluster.
func (p *project) check(names ...string) error {
	var known []string
	for _, o := range p.Outline {
		known = append(known, o.Key)
	}
	for _, s := range p.services {
		known = append(known, s.key)
	}
	for _, name := range names {
		if slices.Contains(known, name) || p.find(name) != nil {
			continue
		}
		if near := nearest.Word(name, known); near != "" {
			return fmt.Errorf("no such service: %s; did you mean %s?", name, near)
		}
		return fmt.Errorf("no such service: %s", name)
	}
	return nil
}

// selected returns the deployed services with the given names. Without names, it returns those of the enabled profiles.
func (p *project) selected(names []string) (services []*deployed, err error) {
	for _, s := range p.services {
		outline, _ := p.outline(s.key)
		isNamed := slices.ContainsFunc(names, func(name string) bool { return p.fullName(name) == s.Spec.Name })
		if isNamed || len(names) == 0 && (outline.Enabled || !p.hasFiles()) {
			services = append(services, s)
		}
	}
	return services, p.check(names...)
}

// named returns the deployed services with the given names. Without names, it returns all, including orphans.
func (p *project) named(names []string) ([]*deployed, error) {
	if len(names) == 0 {
		return p.services, nil
	}
	return p.selected(names)
}

// withRelated adds the services that are related to one of the given services, directly or through others.
func (p *project) withRelated(services []*deployed, isRelated func(added, to *deployed) bool) []*deployed {
	services = slices.Clone(services)
	for i := 0; i < len(services); i++ {
		for _, other := range p.services {
			if !slices.Contains(services, other) && isRelated(other, services[i]) {
				services = append(services, other)
			}
		}
	}
	return services
}

func (p *project) dependsOn(s, on *deployed) bool {
	outline, _ := p.outline(s.key)
	return slices.ContainsFunc(outline.After, func(d compose.Dependency) bool { return d.Key == on.key })
}

func (p *project) isNeededBy(s, by *deployed) bool { return p.dependsOn(by, s) }

func (p *project) restartsWith(s, with *deployed) bool {
	outline, _ := p.outline(s.key)
	return slices.ContainsFunc(outline.After, func(d compose.Dependency) bool { return d.Key == with.key && d.Restart })
}

// startOrder splits services into stages. Each service comes in a later stage than its dependencies.
func (p *project) startOrder(services []*deployed) (stages [][]*deployed) {
	for _, all := range stoporder.StartOrder(p.services, p.dependsOn) {
		stage := filter(services, func(s *deployed) bool {
			return slices.ContainsFunc(all, func(member *deployed) bool { return member.key == s.key })
		})
		if len(stage) > 0 {
			stages = append(stages, stage)
		}
	}
	return stages
}

// container returns the running container of a service that has an index, or the first one if index is 0.
func (p *project) container(key string, index uint64) (container, error) {
	if err := p.check(key); err != nil {
		return container{}, err
	}
	if s := p.find(key); s != nil {
		for _, c := range s.running() {
			if index == 0 || uint64(c.index) == index {
				return c, nil
			}
		}
	}
	if index > 0 {
		return container{}, fmt.Errorf("service %q is not running container #%d", key, index)
	}
	return container{}, fmt.Errorf("service %q is not running", key)
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !keep(item) })
}

func fullNames(services []*deployed) []string {
	names := []string{}
	for _, s := range services {
		names = append(names, s.Spec.Name)
	}
	return names
}
