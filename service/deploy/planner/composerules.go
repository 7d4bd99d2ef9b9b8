package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// The rules in this file apply under compose.ComposeSemantics. They are the part of "docker compose up" that depends
// on the state of the cluster.

// recreateJobs removes the services that become a job or stop being one, so that the plan creates them again. The
// cluster cannot change a service's mode, and the mode follows from the depends_on of other services.
func (p *planner) recreateJobs() (checks []serviceCheck) {
	if p.stack.Semantics != compose.ComposeSemantics {
		return nil
	}
	for _, s := range p.stack.Services {
		name := s.Spec.Name
		if had, exists := p.had[name]; exists && api.Job(had.Spec.Mode) != api.Job(s.Spec.Mode) {
			checks = append(checks, p.removeService(had))
			p.result.describe(api.StackObject{Kind: api.KindService, Name: name}, Remove, "its mode changes, so it is created again; its volumes are kept")
			delete(p.had, name)
		}
	}
	return checks
}

// applyComposeRules completes the spec of a service's operation, and returns notes for the plan.
func (p *planner) applyComposeRules(op Operation) (notes []string) {
	if p.stack.Semantics != compose.ComposeSemantics {
		return nil
	}
	notes = p.adaptToCluster(op)
	p.markForManagers(op)
	setDefaultParallelism(op)
	return notes
}

// markForManagers gives a service the labels with which the managers and the nodes apply their part of the rules. Nodes
// read the labels that a task was created with, so an existing service gets them only together with new tasks.
func (p *planner) markForManagers(op Operation) {
	spec := &op.Service.Spec
	if !api.HasComposeRules(op.Had.Spec.Labels) && op.ID != "" && !p.replacesTasks(op, *spec) {
		return
	}
	labels := map[string]string{api.ComposeLabel: "true"}
	startsFirst := spec.UpdateConfig != nil && spec.UpdateConfig.Order == swarm.UpdateOrderStartFirst
	if op.Service.DefaultOrder && startsFirst && !health.IsServer(*spec) {
		labels[api.DefaultOrderLabel] = "true"
	}
	maps.Copy(labels, spec.Labels)
	spec.Labels = labels
}

// adaptToCluster changes the spec of a service's operation according to what the cluster has, and returns notes for the plan.
func (p *planner) adaptToCluster(op Operation) (notes []string) {
	p.keepImageVolumes(op)
	notes = p.chooseAnonymousVolumes(op)
	for _, note := range notes {
		p.result.Warnings = append(p.result.Warnings, "service "+op.Name+": "+note)
	}
	if op.ID == "" || p.replacesTasks(op, op.Service.Spec) {
		return notes
	}
	why := p.restartReason(op)
	if why == "" {
		return notes
	}
	op.Service.Spec.TaskTemplate.ForceUpdate = op.Had.Spec.TaskTemplate.ForceUpdate + 1
	return append(notes, "started again: "+why)
}

// replacesTasks reports whether updating an existing service to a spec gives it new tasks.
func (p *planner) replacesTasks(op Operation, spec swarm.ServiceSpec) bool {
	spec, _ = p.result.IDs.Insert(p.withGenerations(spec))
	spec, _ = compose.Keep(spec, op.Had.Spec)
	return p.usesNewVersion(spec) || slices.ContainsFunc(compose.Differences(op.Had.Spec, spec), compose.Difference.Replaces)
}

// keepImageVolumes mounts named volumes at the VOLUME paths of a service's image, so that their data survives updates and
// the first task is placed with its data. It looks at the image only if the service gets new tasks anyway. If it cannot read
// the image, the nodes add these mounts; see api.MountToKeep. Jobs, canaries and manual previews keep nothing.
func (p *planner) keepImageVolumes(op Operation) {
	spec := op.Service.Spec
	if api.Job(spec.Mode) || spec.Labels[api.CanaryOfLabel] != "" || p.IsPreview && !p.Unattended {
		return
	}
	last := p.result.lastSpec(op.Name, op.Had)
	kept := compose.KeptImageVolumes(last)
	unchanged := *op.Service
	p.mountImageVolumes(&unchanged, kept)
	if strings.HasSuffix(ImageOf(&spec), PlannedTag) || op.ID != "" && !p.replacesTasks(op, unchanged.Spec) {
		*op.Service = unchanged
		return
	}
	paths, isKnown := p.volumePaths(op)
	if !isKnown {
		*op.Service = unchanged
		return
	}
	// An image that drops a VOLUME instruction usually still stores its data there, as those of Redis do. Even an empty
	// volume stays, because the old task may first write when it stops.
	paths = slices.Clone(paths)
	for _, path := range kept {
		if !p.renews(op.Service) && (op.ID != "" || p.hasVolumeAt(op.Name, path)) {
			paths = append(paths, path)
		}
	}
	adopted := api.WithKeptVolumes(spec, last)
	p.mountImageVolumes(op.Service, slices.DeleteFunc(paths, func(path string) bool {
		// A scratch path that has a volume keeps it, because the application may rely on that by now.
		isScratch := api.IsScratchPath(path) && !slices.Contains(kept, path)
		return isScratch || api.HasNoHome(spec.Labels, path) || compose.MountsPath(&adopted, path)
	}))
	p.askAboutAnonymousData(op)
}

// askAboutAnonymousData asks before a service that has run under Swarm's rules gets empty volumes at its VOLUME paths. Under
// these rules, the nodes report only the anonymous volumes below a mount, so the leader cannot adopt the others.
func (p *planner) askAboutAnonymousData(op Operation) {
	if op.ID == "" || api.HasComposeRules(op.Had.Spec.Labels) || api.Replicas(op.Had.Spec.Mode) == 0 {
		return
	}
	for _, path := range compose.KeptImageVolumes(op.Service.Spec) {
		if compose.MountsPath(&op.Had.Spec, path) {
			continue
		}
		text := fmt.Sprintf("service %s would start without the data that its tasks have written to the image's VOLUME %s: %s.",
			op.Name, path, api.ImageVolume{Path: path}.Remedy())
		p.result.addQuestions(api.Question{Kind: api.QuestionReplaceData, Subject: op.Name + ":" + path, Text: text})
	}
}

// hasVolumeAt reports whether the stack still has a volume that a removed service mounted at a path.
func (p *planner) hasVolumeAt(service, path string) bool {
	isAtPath := func(m api.LastMount) bool { return m.Service == service && m.Target == path }
	return slices.ContainsFunc(p.state.Volumes, func(v api.VolumeStatus) bool { return slices.ContainsFunc(v.LastMounts, isAtPath) })
}

// volumePaths returns the VOLUME paths of a service's image, and false if neither a node nor the registry tells them.
func (p *planner) volumePaths(op Operation) ([]string, bool) {
	image := ImageOf(&op.Service.Spec)
	if paths, isKnown := p.images.Volumes[image]; isKnown {
		return paths, true
	}
	paths, isKnown := p.checks.ImageVolumes(image, p.resolveMode(*op.Service) != ResolveNever, op.Auth.Reveal())
	if isKnown {
		p.images.Volumes[image] = paths
	}
	return paths, isKnown
}

// mountImageVolumes is compose.Service.KeepImageVolumes with the names that the volumes of a preview environment need.
func (p *planner) mountImageVolumes(s *compose.Service, paths []string) {
	had := len(s.Spec.TaskTemplate.ContainerSpec.Mounts)
	s.KeepImageVolumes(paths)
	if !p.IsPreview {
		return
	}
	added := s.Spec.TaskTemplate.ContainerSpec.Mounts[had:]
	for i := range added {
		added[i].Source += api.PreviewVolumeSuffix
	}
}

// restartReason returns why a service must get new tasks although its spec does not change them, or "".
func (p *planner) restartReason(op Operation) string {
	if op.Had.Spec.Labels[api.ScheduleLabel] != "" || health.Scheduled(op.Had) {
		return ""
	}
	for _, d := range op.Service.After {
		name := p.stack.Name + "_" + d.Key
		replaced := func(c api.PlannedChange) bool {
			return c.Kind == string(api.KindService) && c.Name == name && c.Action == Replace
		}
		if d.Restart && slices.ContainsFunc(p.result.Changes, replaced) {
			return "its dependency " + name + " is updated"
		}
	}
	isJob := api.Job(op.Had.Spec.Mode)
	if isJob && len(op.Service.After) == 0 || !isJob && !health.MayStayExited(op.Had.Spec) {
		return ""
	}
	seen := p.state.Observed[op.ID]
	// Failed jobs have their own rule, which never interrupts a running task: see planJobRetry.
	if why := p.stepReason(op, seen); why != "" || isJob {
		return why
	}
	return health.NeedsRestart(seen)
}

// resolveMode returns when the registry is asked about the image of a service. Of the deployment's option and the
// service's pull_policy, "never" takes precedence, and then "always".
func (p *planner) resolveMode(s compose.Service) ResolveMode {
	switch {
	case p.ResolveImage == ResolveNever || s.Pull == compose.PullNever:
		return ResolveNever
	case s.Pull == compose.PullAlways:
		return ResolveAlways
	}
	return p.ResolveImage
}
