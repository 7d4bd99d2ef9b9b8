package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// This file is about the changes that people have made to services outside of deployments.

// IsStopped reports whether the labels of a service say that it is stopped.
func IsStopped(labels map[string]string) bool {
	return api.KeepStopped(nil, labels)[api.StoppedLabel] != ""
}

// MarkStoppedByFile marks the services that the Compose files stop. An unattended deployment starts only such a service
// again, when the files no longer stop it.
func MarkStoppedByFile(stack *compose.Stack) {
	for i, s := range stack.Services {
		if IsStopped(s.Spec.Labels) {
			labels := maps.Clone(s.Spec.Labels)
			labels[api.StoppedByFileLabel] = "true"
			stack.Services[i].Spec.Labels = labels
		}
	}
}

// isStoppedByHand reports whether a person has stopped a service, and not its file or a deployment.
func isStoppedByHand(spec swarm.ServiceSpec) bool {
	isByDeployment := spec.Labels[api.ReplacedByLabel] != "" || spec.Labels[api.RestoringDataLabel] != ""
	return IsStopped(spec.Labels) && spec.Labels[api.StoppedByFileLabel] == "" && !isByDeployment
}

// KeepStopped returns the labels for the next spec of a service. An unattended deployment never starts a service that a
// person has stopped.
func KeepStopped(labels map[string]string, had swarm.ServiceSpec, isUnattended bool) map[string]string {
	if isUnattended && isStoppedByHand(had) {
		return api.SetStopped(labels, true)
	}
	return labels
}

// warnOfRevertedChanges names the manual changes that the plan reverts, and the services that it leaves stopped.
func (p *planner) warnOfRevertedChanges() {
	for _, op := range p.result.Operations {
		if op.Service == nil || op.ID == "" {
			continue
		}
		had, spec := op.Had.Spec, op.Service.Spec
		if p.Unattended && isStoppedByHand(had) && spec.Labels[api.StoppedByFileLabel] == "" {
			p.warnAbout(op.Name, fmt.Sprintf(`stays stopped, because it was stopped by hand: start it with "shoal service start %s"`, op.Name))
		}
		if op.Verb != VerbUpdate {
			continue
		}
		if reverted := p.revertedFields(had, spec); len(reverted) > 0 {
			p.warnAbout(op.Name, "this deployment reverts what was changed by hand: "+strings.Join(reverted, ", "))
		}
	}
}

// revertedFields returns the fields of a service that were changed by hand, and that a spec changes again.
func (p *planner) revertedFields(had, spec swarm.ServiceSpec) []string {
	spec, _ = p.result.IDs.Insert(spec)
	spec, _ = compose.Keep(spec, had)
	// The warning that a service returns to the image of its Compose file has the names of both images.
	hasImageWarning := SameImage(spec, had) && !p.hasFileImage(spec, had)
	fields := slices.DeleteFunc(compose.ChangedFields(had, spec, p.state.Networks), func(field string) bool {
		return !p.state.Manual[had.Name][field] || field == "image" && hasImageWarning
	})
	if isStoppedByHand(had) && !IsStopped(spec.Labels) && !p.NoStartWarning {
		fields = append(fields, "it was stopped, and is started")
	}
	return fields
}

// warnAbout adds a warning about a service to both a deployment and its dry run.
func (p *planner) warnAbout(service, text string) {
	p.result.Warnings = append(p.result.Warnings, "service "+service+": "+text)
	for i, c := range p.result.Changes {
		if c.Kind == string(api.KindService) && c.Name == service {
			p.result.Changes[i].Notes = append(c.Notes, text)
		}
	}
}
