package serviceapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// History returns the stored revisions of a service, newest first.
func History(c *control.Control, ref string) ([]api.RevisionSummary, error) {
	v := c.Visible()
	s, err := control.FindService(v, ref)
	if err != nil {
		return nil, err
	}
	return historyOf(v, s), nil
}

func historyOf(v *store.View, s *api.Service) []api.RevisionSummary {
	tasks := map[string]int{}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Status.State == swarm.TaskStateRunning {
			tasks[t.Revision]++
		}
	}
	out := []api.RevisionSummary{}
	for r := range v.Revisions.By(store.ByService, s.ID) {
		if r.OneOff != "" {
			continue
		}
		sum := api.RevisionSummary{
			Number: r.Number, Name: revisionName(r), Current: r.ID == s.Revision, Previous: r.ID == s.PreviousRevision,
			From: r.From, Changes: r.Changes, Tasks: tasks[r.ID], CreatedAt: r.CreatedAt,
			Failed: slices.Contains(s.FailedRevisions, r.ID) || slices.Contains(s.Unprepared, r.ID),
		}
		if orchestrator.Unprepared(s, r) {
			sum.Changes = append(slices.Clone(sum.Changes), api.BeforeLabel+" has not succeeded")
		}
		if spec := r.Spec.TaskTemplate.ContainerSpec; spec != nil {
			sum.Image = spec.Image
		}
		out = append(out, sum)
	}
	slices.SortFunc(out, func(a, b api.RevisionSummary) int { return cmp.Compare(b.Number, a.Number) })
	return out
}

func revisionName(r *api.Revision) string {
	settings, _ := api.ReadSettings(r.Spec.Labels)
	return settings.RevisionName
}

// findRevision returns a service's revision by number or name. If several revisions have the name, it returns
// the newest.
func findRevision(v *store.View, s *api.Service, ref string) (*api.Revision, error) {
	number, err := strconv.ParseUint(ref, 10, 64)
	numbered := err == nil
	var found *api.Revision
	for r := range v.Revisions.By(store.ByService, s.ID) {
		if r.OneOff != "" {
			continue
		}
		if numbered && r.Number == number {
			return r, nil
		}
		if !numbered && revisionName(r) == ref && (found == nil || r.Number > found.Number) {
			found = r
		}
	}
	if found == nil {
		return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf(
			"revision %s of service %s not found: see 'shoal service history %s'", ref, s.Spec.Name, s.Spec.Name))
	}
	return found, nil
}

// specOf returns the spec for a rollback to a revision: the service's present spec with the revision's workload.
func specOf(v *store.View, r *api.Revision, s *api.Service) (swarm.ServiceSpec, error) {
	workload := specs.WorkloadOfRevision(r)
	workload.Exposure = keepRestrictions(workload.Exposure, specs.WorkloadOf(&s.Spec).Exposure)
	spec := specs.KeepVolumeSettings(workload.ApplyTo(s.Spec), &s.Spec)
	if r.Adopted == nil {
		// The service may have had its present domain under this revision, too, and must not lose it.
		spec = specs.KeepLabels(spec, &s.Spec, mayChangeUnrecorded)
	}
	spec, err := resolveConflicts(routeapi.Normalize(v, spec, s), &s.Spec)
	if err != nil {
		return spec, fmt.Errorf("cannot roll back to revision %d: %w", r.Number, err)
	}
	return spec, nil
}

// resolveConflicts keeps the present labels where those of a revision do not suit the way in which the service is
// operated now. It never drops shoal.exclusive, because two tasks of such a revision could damage its data.
func resolveConflicts(spec swarm.ServiceSpec, present *swarm.ServiceSpec) (swarm.ServiceSpec, error) {
	oneOf := func(labels ...string) func(string) bool {
		return func(label string) bool { return slices.Contains(labels, label) }
	}
	validate := validateExclusive
	for _, conflict := range []struct {
		check  func(*swarm.ServiceSpec) error
		isKept func(label string) bool
	}{
		{validateAutoscale, api.ConcernsHTTP}, // A service that scales to zero may need its routes to start again.
		{validateBefore, oneOf(api.BeforeLabel, api.BeforeEntrypointLabel, api.BeforeTimeoutLabel)},
		{validateSidecar, oneOf(api.SidecarOfLabel, api.SidecarSharesLabel, api.SidecarAfterLabel)},
	} {
		if conflict.check(&spec) != nil {
			spec = specs.KeepLabels(spec, present, conflict.isKept)
			validate = validateSpec // This mix of labels has never been validated.
		}
	}
	return spec, validate(&spec)
}

// mayChangeUnrecorded reports whether a revision without a record of adopted settings may have an outdated value of a
// label. The revision's name, its host IPs and its Linux capabilities belong to its own tasks and ports.
func mayChangeUnrecorded(label string) bool {
	own := []string{api.SettingPrefix + "revision", api.HostIPLabel, specs.CronjobCapabilitiesLabel}
	return api.EffectOf("Labels."+label) != api.Replaced && !slices.Contains(own, label)
}

// DomainWarnings returns a warning for each label with domains that a rollback has just changed or removed.
func DomainWarnings(c *control.Control, ref string) (warnings []string) {
	s, err := control.FindService(c.Visible(), ref)
	if err != nil || s.Previous == nil {
		return nil // The service was removed in the meantime.
	}
	had := api.HTTPLabels(s.Previous.Labels)
	for _, label := range slices.Sorted(maps.Keys(had)) {
		hasDomains := label == api.HTTPLabel || strings.HasSuffix(strings.ToLower(label), ".rule")
		if hasDomains && s.Spec.Labels[label] != had[label] {
			warnings = append(warnings, fmt.Sprintf("the revision ran with other routes, so service %s no longer has the label %s=%s: "+
				"to keep these domains, add the label again with 'shoal service update --label-add'", s.Spec.Name, label, had[label]))
		}
	}
	return warnings
}
