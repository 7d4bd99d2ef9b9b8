package deploy

import (
	"cmp"
	"context"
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
// file plans such takeovers, and leader_takeover.go carries them out.

// takeover is the planned stop of a service whose data other services take over.
type takeover struct {
	old swarm.Service
	// by has the operations of the services that begin to write the data. The first one is the old service's replacement.
	by   []Operation
	data string // data names the shared data for messages.
	// remove is set if the old service is removed once its replacement has converged.
	remove bool
}

func (t *takeover) replacement() Operation { return t.by[0] }

func (t *takeover) involves(service string) bool {
	return slices.ContainsFunc(t.by, func(op Operation) bool { return op.Name == service })
}

// findTakeover returns the takeover of a service's data by the operations of a plan, or nil. If the files may be only a
// part of the stack, the old service may still be wanted, so only the same program takes over.
func findTakeover(old swarm.Service, operations []Operation, isPartial bool) *takeover {
	if !writers.IsActive(&old.Spec) || old.Spec.Labels[api.CanaryOfLabel] != "" {
		return nil
	}
	t := &takeover{old: old}
	for _, op := range operations {
		if op.service != nil && beginsToShare(op, &old.Spec) && (!isPartial || writers.SameProgram(&old.Spec, &op.service.Spec)) {
			t.by = append(t.by, op)
		}
	}
	if len(t.by) == 0 {
		return nil
	}
	distance := func(op Operation) int {
		switch {
		case writers.SameProgram(&old.Spec, &op.service.Spec):
			return 0
		case writers.Repository(&old.Spec) == writers.Repository(&op.service.Spec):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(t.by, func(a, b Operation) int { return cmp.Compare(distance(a), distance(b)) })
	t.data = strings.Join(writers.SharedData(&old.Spec, &t.replacement().service.Spec), ", ")
	return t
}

// beginsToShare reports whether an operation makes its service a writer of another service's data.
func beginsToShare(op Operation, old *swarm.ServiceSpec) bool {
	spec := op.service.Spec
	var before []string
	if op.ID != "" {
		spec, _ = compose.Keep(spec, op.had.Spec)
		if writers.IsActive(&op.had.Spec) {
			before = writers.SharedData(old, &op.had.Spec)
		}
	}
	// A job, a sidecar or a canary is meant to run beside a server.
	runsBeside := api.Job(spec.Mode) && !api.Job(old.Mode) || spec.Labels[api.SidecarOfLabel] == old.Name || isCanary(op.service)
	isNew := func(data string) bool { return !slices.Contains(before, data) }
	return op.Verb != VerbKeep && !runsBeside && writers.IsActive(&spec) && slices.ContainsFunc(writers.SharedData(old, &spec), isNew)
}

// replacedSpec returns the spec of a service that is stopped for a replacement. The service gives up its ports, routes
// and aliases, which the replacement may need, and the settings that depend on them or would start a task.
func replacedSpec(spec swarm.ServiceSpec, replacement string) swarm.ServiceSpec {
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

// isReplaced reports whether a deployment has stopped a service for a replacement.
func isReplaced(spec swarm.ServiceSpec) bool {
	return spec.Labels[api.ReplacedByLabel] != "" && !writers.IsActive(&spec)
}

// hasCompleteFiles reports whether the files describe the whole stack, so that a service that they lack is no longer wanted.
func (d *deployment) hasCompleteFiles() bool {
	return d.Prune || d.stack.Semantics == compose.ComposeSemantics && !d.IgnoreOrphans
}

// planTakeovers adds the takeovers to a plan, given the services that the stack had. It returns the new dry-run requests.
func (p *planner) planTakeovers(ctx context.Context, had map[string]swarm.Service, checks []serviceCheck) ([]serviceCheck, error) {
	isComplete := p.result.release != 0 || p.hasCompleteFiles()
	for _, name := range slices.Sorted(maps.Keys(had)) {
		if p.stack.Defines(name) {
			continue
		}
		newcomers := slices.DeleteFunc(slices.Clone(p.result.operations), func(op Operation) bool { return p.returnsBeside(op, had[name]) })
		t := findTakeover(had[name], newcomers, !isComplete)
		if t != nil && !slices.ContainsFunc(checks, t.isRemoval) && !t.concernsData(p.unwrittenFiles(ctx, t.old)) {
			p.result.addQuestions(t.twinQuestions()...)
			t = nil
		}
		if t == nil {
			if !p.Prune && !p.IgnoreOrphans && p.result.release == 0 && !isReplaced(had[name].Spec) {
				p.result.orphans = append(p.result.orphans, name)
			}
			continue
		}
		p.askAboutLostNames(t)
		stop := serviceCheck{request: api.PreviewRequest{ID: t.old.ID, Spec: replacedSpec(t.old.Spec, t.replacement().Name)}}
		t.remove = slices.ContainsFunc(checks, t.isRemoval)
		if t.remove {
			isInTheWay, err := p.isInTheWay(ctx, t, stop, checks)
			if err != nil {
				return nil, err
			}
			if isInTheWay {
				p.result.removedFirst = append(p.result.removedFirst, t)
				continue
			}
		} else {
			first := slices.IndexFunc(checks, func(c serviceCheck) bool { return t.involves(c.request.Spec.Name) })
			checks = slices.Insert(checks, max(first, 0), stop)
		}
		p.result.addTakeover(t)
	}
	return checks, nil
}

// returnsBeside reports whether an operation creates a service again that wrote the same data beside another service until "down".
func (p *planner) returnsBeside(op Operation, other swarm.Service) bool {
	if op.service == nil || op.ID != "" {
		return false
	}
	last := p.result.lastSpec(op.Name, op.had)
	return slices.Contains(strings.Split(last.Labels[writers.RanBesideLabel], ","), other.Spec.Name) && writers.IsActive(&last) &&
		slices.Equal(writers.SharedData(&other.Spec, &last), writers.SharedData(&other.Spec, &op.service.Spec))
}

// unwrittenFiles returns the project paths of a service that the leader knows to have no written files.
func (p *planner) unwrittenFiles(ctx context.Context, s swarm.Service) []string {
	if len(api.ProjectFileMounts(&s.Spec)) == 0 {
		return nil
	}
	previews, err := p.previews(ctx, []api.PreviewRequest{{ID: s.ID, Spec: s.Spec}})
	if err != nil {
		return nil // The files may be written.
	}
	return previews[0].UnwrittenFiles
}

// concernsData reports whether the old service shares more than unwritten project files and mounts in its api.NoHomeLabel.
// These are no reason to stop a service that the user has not asked to remove.
func (t *takeover) concernsData(unwritten []string) bool {
	exempt := slices.Concat(unwritten, writers.WithoutHome(&t.old.Spec))
	isData := func(name string) bool { return !slices.Contains(exempt, name) }
	return slices.ContainsFunc(t.by, func(op Operation) bool {
		return slices.ContainsFunc(writers.SharedData(&t.old.Spec, &op.service.Spec), isData)
	})
}

// twinQuestions returns a question if the old service keeps running beside the same program. A mount without a home node
// may be a database on a network share, and an unwritten file may be a database that has only been read so far.
func (t *takeover) twinQuestions() []api.Question {
	next := t.replacement()
	if !writers.SameProgram(&t.old.Spec, &next.service.Spec) {
		return nil
	}
	text := fmt.Sprintf(`service %s keeps running beside %s, and both can write to %s: if that is not safe, run "shoal service rm %[1]s" first`,
		t.old.Spec.Name, next.Name, t.data)
	return []api.Question{{Kind: api.QuestionSecondWriter, Subject: t.old.Spec.Name + " " + next.Name, Text: text}}
}

func (t *takeover) isRemoval(c serviceCheck) bool {
	return c.request.Remove && c.request.ID == t.old.ID
}

// isInTheWay reports whether a pruned service must be removed at the start, because a service other than its replacement
// needs its ports, routes or quota.
func (p *planner) isInTheWay(ctx context.Context, t *takeover, stop serviceCheck, checks []serviceCheck) (bool, error) {
	var before []api.PreviewRequest
	after := []api.PreviewRequest{stop.request}
	for _, c := range checks {
		switch spec := c.request.Spec; {
		case t.isRemoval(c):
		case t.involves(spec.Name) || t.involves(spec.Labels[api.SidecarOfLabel]):
			after = append(after, c.request)
		default:
			before = append(before, c.request)
		}
	}
	previews, err := p.previews(ctx, append(before, after...))
	return slices.ContainsFunc(previews, func(v api.Preview) bool { return v.Refused != "" }), err
}

// addTakeover adds the stop of the old service before the first service that takes over, and moves its removal to the end.
func (p *Plan) addTakeover(t *takeover) {
	old := Object{api.KindService, t.old.Spec.Name, t.old.ID}
	p.operations = slices.DeleteFunc(p.operations, func(op Operation) bool { return op.Object == old })
	first := slices.IndexFunc(p.operations, func(op Operation) bool { return op.service != nil && t.involves(op.Name) })
	p.operations = slices.Insert(p.operations, first, Operation{Verb: VerbUpdate, Object: old, takeover: t})
	action := InPlace
	if t.remove {
		action = Remove
		p.operations = append(p.operations, Operation{Verb: VerbRemove, Object: old, takeover: t})
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return c.Kind == string(api.KindService) && c.Name == old.Name })
	p.describe(old, action, fmt.Sprintf("is stopped before %s takes over %s", t.replacement().Name, t.data))
}

// takeovers returns the takeovers in which the old service is stopped.
func (p *Plan) takeovers() (all []*takeover) {
	for _, op := range p.operations {
		if op.takeover != nil && op.Verb == VerbUpdate {
			all = append(all, op.takeover)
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
		if !wasReplaced && isReplaced(had.Spec) {
			s.Spec.Labels = api.SetStopped(s.Spec.Labels, false)
		}
		out = append(out, s)
	}
	return out
}
