package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// A service that has left the files must not run beside a service that begins to write its data, as after a rename. This
// file plans such takeovers, and package executor carries them out.

// Takeover is the planned stop of a service whose data other services take over.
type Takeover struct {
	Old swarm.Service
	// By has the operations of the services that begin to write the data. The first one is the old service's replacement.
	By   []Operation
	Data string // Data names the shared data for messages.
	// Remove is set if the old service is removed once its replacement has converged.
	Remove bool
}

// Replacement returns the operation of the service that takes the place of the old service.
func (t *Takeover) Replacement() Operation { return t.By[0] }

// Involves reports whether a service begins to write the data.
func (t *Takeover) Involves(service string) bool {
	return slices.ContainsFunc(t.By, func(op Operation) bool { return op.Name == service })
}

// findTakeover returns the takeover of a service's data by the operations of a plan, or nil. If the files may be only a
// part of the stack, the old service may still be wanted, so only the same program takes over.
func findTakeover(old swarm.Service, operations []Operation, isPartial bool) *Takeover {
	if !writers.IsActive(&old.Spec) || old.Spec.Labels[api.CanaryOfLabel] != "" {
		return nil
	}
	t := &Takeover{Old: old}
	for _, op := range operations {
		if op.Service != nil && beginsToShare(op, &old.Spec) && (!isPartial || writers.SameProgram(&old.Spec, &op.Service.Spec)) {
			t.By = append(t.By, op)
		}
	}
	if len(t.By) == 0 {
		return nil
	}
	distance := func(op Operation) int {
		switch {
		case writers.SameProgram(&old.Spec, &op.Service.Spec):
			return 0
		case writers.Repository(&old.Spec) == writers.Repository(&op.Service.Spec):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(t.By, func(a, b Operation) int { return cmp.Compare(distance(a), distance(b)) })
	t.Data = strings.Join(writers.SharedData(&old.Spec, &t.Replacement().Service.Spec), ", ")
	return t
}

// beginsToShare reports whether an operation makes its service a writer of another service's data.
func beginsToShare(op Operation, old *swarm.ServiceSpec) bool {
	spec := op.Service.Spec
	var before []string
	if op.ID != "" {
		spec, _ = compose.Keep(spec, op.Had.Spec)
		if writers.IsActive(&op.Had.Spec) {
			before = writers.SharedData(old, &op.Had.Spec)
		}
	}
	// A job, a sidecar or a canary is meant to run beside a server.
	runsBeside := api.Job(spec.Mode) && !api.Job(old.Mode) || spec.Labels[api.SidecarOfLabel] == old.Name || IsCanary(op.Service)
	isNew := func(data string) bool { return !slices.Contains(before, data) }
	return op.Verb != VerbKeep && !runsBeside && writers.IsActive(&spec) && slices.ContainsFunc(writers.SharedData(old, &spec), isNew)
}

// ReplacedSpec returns the spec of a service that is stopped for a replacement. The service gives up its ports, routes
// and aliases, which the replacement may need, and the settings that depend on them or would start a task.
func ReplacedSpec(spec swarm.ServiceSpec, replacement string) swarm.ServiceSpec {
	spec.Labels = api.SetStopped(spec.Labels, true)
	dropped := []string{
		api.AutoscaleLabel, api.IdleLabel, api.WakeExceptLabel, api.HostIPLabel, api.ProxyProtocolLabel, api.BeforeLabel, api.FollowLabel,
	}
	maps.DeleteFunc(spec.Labels, func(label, _ string) bool {
		belongsTo := func(name string) bool { return strings.HasPrefix(label+".", name+".") }
		return api.ConcernsHTTP(label) || slices.ContainsFunc(dropped, belongsTo)
	})
	spec.Labels[api.ReplacedByLabel] = replacement
	if spec.EndpointSpec != nil {
		spec.EndpointSpec = &swarm.EndpointSpec{Mode: spec.EndpointSpec.Mode}
	}
	spec.TaskTemplate.Networks = slices.Clone(spec.TaskTemplate.Networks)
	for i := range spec.TaskTemplate.Networks {
		spec.TaskTemplate.Networks[i].Aliases = nil
	}
	return spec
}

// IsReplaced reports whether a deployment has stopped a service for a replacement.
func IsReplaced(spec swarm.ServiceSpec) bool {
	return spec.Labels[api.ReplacedByLabel] != "" && !writers.IsActive(&spec)
}

// HasCompleteFiles reports whether the files describe the whole stack, so that a service that they lack is no longer wanted.
func HasCompleteFiles(stack *compose.Stack, prune, ignoreOrphans bool) bool {
	return prune || stack.Semantics == compose.ComposeSemantics && !ignoreOrphans
}

// planTakeovers adds the takeovers to a plan, given the services that the stack had. It returns the new dry-run requests.
func (p *planner) planTakeovers(had map[string]swarm.Service, checks []serviceCheck) ([]serviceCheck, error) {
	isComplete := p.result.Release != 0 || HasCompleteFiles(p.stack, p.Prune, p.IgnoreOrphans)
	for _, name := range slices.Sorted(maps.Keys(had)) {
		if p.stack.Defines(name) {
			continue
		}
		newcomers := slices.DeleteFunc(slices.Clone(p.result.Operations), func(op Operation) bool { return p.returnsBeside(op, had[name]) })
		t := findTakeover(had[name], newcomers, !isComplete)
		if t != nil && !slices.ContainsFunc(checks, t.isRemoval) && !t.concernsData(p.unwrittenFiles(t.Old)) {
			p.result.addQuestions(t.twinQuestions()...)
			t = nil
		}
		if t == nil {
			if !p.Prune && !p.IgnoreOrphans && p.result.Release == 0 && !IsReplaced(had[name].Spec) {
				p.result.Orphans = append(p.result.Orphans, name)
			}
			continue
		}
		p.askAboutLostNames(t)
		stop := serviceCheck{request: api.PreviewRequest{ID: t.Old.ID, Spec: ReplacedSpec(t.Old.Spec, t.Replacement().Name)}}
		t.Remove = slices.ContainsFunc(checks, t.isRemoval)
		if t.Remove {
			isInTheWay, err := p.isInTheWay(t, stop, checks)
			if err != nil {
				return nil, err
			}
			if isInTheWay {
				p.result.RemovedFirst = append(p.result.RemovedFirst, t)
				continue
			}
		} else {
			first := slices.IndexFunc(checks, func(c serviceCheck) bool { return t.Involves(c.request.Spec.Name) })
			checks = slices.Insert(checks, max(first, 0), stop)
		}
		p.result.AddTakeover(t)
	}
	return checks, nil
}

// returnsBeside reports whether an operation creates a service again that wrote the same data beside another service until "down".
func (p *planner) returnsBeside(op Operation, other swarm.Service) bool {
	if op.Service == nil || op.ID != "" {
		return false
	}
	last := p.result.lastSpec(op.Name, op.Had)
	return slices.Contains(strings.Split(last.Labels[writers.RanBesideLabel], ","), other.Spec.Name) && writers.IsActive(&last) &&
		slices.Equal(writers.SharedData(&other.Spec, &last), writers.SharedData(&other.Spec, &op.Service.Spec))
}

// unwrittenFiles returns the project paths of a service that the leader knows to have no written files.
func (p *planner) unwrittenFiles(s swarm.Service) []string {
	if len(api.ProjectFileMounts(&s.Spec)) == 0 {
		return nil
	}
	previews, err := p.previews([]api.PreviewRequest{{ID: s.ID, Spec: s.Spec}})
	if err != nil {
		return nil // The files may be written.
	}
	return previews[0].UnwrittenFiles
}

// concernsData reports whether the old service shares more than unwritten project files and mounts in its api.NoHomeLabel.
// These are no reason to stop a service that the user has not asked to remove.
func (t *Takeover) concernsData(unwritten []string) bool {
	exempt := slices.Concat(unwritten, writers.WithoutHome(&t.Old.Spec))
	isData := func(name string) bool { return !slices.Contains(exempt, name) }
	return slices.ContainsFunc(t.By, func(op Operation) bool {
		return slices.ContainsFunc(writers.SharedData(&t.Old.Spec, &op.Service.Spec), isData)
	})
}

// twinQuestions returns a question if the old service keeps running beside the same program. A mount without a home node
// may be a database on a network share, and an unwritten file may be a database that has only been read so far.
func (t *Takeover) twinQuestions() []api.Question {
	next := t.Replacement()
	if !writers.SameProgram(&t.Old.Spec, &next.Service.Spec) {
		return nil
	}
	text := fmt.Sprintf(`service %s keeps running beside %s, and both can write to %s: if that is not safe, run "shoal service rm %[1]s" first`,
		t.Old.Spec.Name, next.Name, t.Data)
	return []api.Question{{Kind: api.QuestionSecondWriter, Subject: t.Old.Spec.Name + " " + next.Name, Text: text}}
}

func (t *Takeover) isRemoval(c serviceCheck) bool {
	return c.request.Remove && c.request.ID == t.Old.ID
}

// isInTheWay reports whether a pruned service must be removed at the start, because a service other than its replacement
// needs its ports, routes or quota.
func (p *planner) isInTheWay(t *Takeover, stop serviceCheck, checks []serviceCheck) (bool, error) {
	var before []api.PreviewRequest
	after := []api.PreviewRequest{stop.request}
	for _, c := range checks {
		switch spec := c.request.Spec; {
		case t.isRemoval(c):
		case t.Involves(spec.Name) || t.Involves(spec.Labels[api.SidecarOfLabel]):
			after = append(after, c.request)
		default:
			before = append(before, c.request)
		}
	}
	previews, err := p.previews(append(before, after...))
	return slices.ContainsFunc(previews, func(v api.Preview) bool { return v.Refused != "" }), err
}

// AddTakeover adds the stop of the old service before the first service that takes over, and moves its removal to the end.
func (p *Plan) AddTakeover(t *Takeover) {
	old := api.StackObject{Kind: api.KindService, Name: t.Old.Spec.Name, ID: t.Old.ID}
	p.Operations = slices.DeleteFunc(p.Operations, func(op Operation) bool { return op.StackObject == old })
	first := slices.IndexFunc(p.Operations, func(op Operation) bool { return op.Service != nil && t.Involves(op.Name) })
	p.Operations = slices.Insert(p.Operations, first, Operation{Verb: VerbUpdate, StackObject: old, Takeover: t})
	action := InPlace
	if t.Remove {
		action = Remove
		p.Operations = append(p.Operations, Operation{Verb: VerbRemove, StackObject: old, Takeover: t})
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c api.PlannedChange) bool { return c.Kind == string(api.KindService) && c.Name == old.Name })
	p.describe(old, action, fmt.Sprintf("is stopped before %s takes over %s", t.Replacement().Name, t.Data))
}

// Takeovers returns the takeovers in which the old service is stopped.
func (p *Plan) Takeovers() (all []*Takeover) {
	for _, op := range p.Operations {
		if op.Takeover != nil && op.Verb == VerbUpdate {
			all = append(all, op.Takeover)
		}
	}
	return all
}

// withTakeoversReverted adapts the services of a rollback's target. A service that was replaced since that release is
// started. A service that was replaced in that release is left out, so that it is stopped in a takeover again.
func withTakeoversReverted(released []api.RollbackService, existing map[string]swarm.Service) (out []api.RollbackService) {
	for _, s := range released {
		had, exists := existing[s.Spec.Name]
		wasReplaced := s.Spec.Labels[api.ReplacedByLabel] != ""
		if exists && wasReplaced && writers.IsActive(&had.Spec) && had.Spec.Labels[api.ReplacedByLabel] == "" {
			continue
		}
		if !wasReplaced && IsReplaced(had.Spec) {
			s.Spec.Labels = api.SetStopped(s.Spec.Labels, false)
		}
		out = append(out, s)
	}
	return out
}
