package deploy

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/rules/standing"
)

// A standing warning is about the state of a project, and not about one change. The cluster records with the sources of a
// deployment which of these warnings were shown, so that Options.OnlyNewWarnings works from any checkout.

// KnownWarnings holds the warnings about a stack that an earlier deployment has shown, and whose causes still exist.
type KnownWarnings struct {
	ids map[string]bool
	// ofFiles and ofServices have the form of api.ComposeSources.Warnings and ShownWarnings.
	ofFiles, ofServices []string
}

// knownWarnings asks the cluster for the warnings that the user has seen. If the request fails, every warning is new.
func (d Deployer) knownWarnings(ctx context.Context, stack string) KnownWarnings {
	known := KnownWarnings{ids: map[string]bool{}}
	all, err := d.Cluster.StandingWarnings(ctx, endpoint.WarningParams{Stack: stack})
	if err != nil {
		return known
	}
	for _, w := range all {
		if w.IsNew {
			continue
		}
		id := standing.ID(standing.About(w.Service, w.Text))
		known.ids[id] = true
		if w.Service == "" {
			known.ofFiles = append(known.ofFiles, w.Text)
		} else {
			known.ofServices = append(known.ofServices, id)
		}
	}
	return known
}

// Has reports whether a warning is known.
func (k KnownWarnings) Has(text string) bool { return k.ids[standing.ID(text)] }

// isKnown reports whether an event is a warning that the user has seen.
func (d *deployment) isKnown(event events.Event) bool {
	e := events.EntryOf(event)
	return e.Type == api.EventWarning && (d.known.Has(standing.About(e.Name, e.Text)) || d.known.Has(d.Decrypted.Text(e.Text)))
}

// warnOfFiles reports warnings that apply until the project is deployed differently. A deployment may plan twice, but
// reports each warning once.
func (d *deployment) warnOfFiles(warnings ...string) {
	for _, text := range warnings {
		if !slices.Contains(d.fileWarnings, text) {
			d.fileWarnings = append(d.fileWarnings, text)
			d.warn(text)
		}
	}
}

// warnOfPlan reports all warnings of a plan.
func (d *deployment) warnOfPlan(plan *Plan) {
	d.warn(plan.Warnings...)
	var texts []string
	for _, c := range plan.Changes {
		for _, warning := range planner.WarningsOf(c.Preview) {
			if text := standing.About(c.Name, warning); !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
		}
	}
	d.warn(texts...)
	d.warnOfOrphans(plan)
}

// warnOfOrphans names all orphans if one of them is new, because the suggested flag removes them all.
func (d *deployment) warnOfOrphans(plan *Plan) {
	isNew := func(service string) bool { return !d.known.ids[standing.OrphanID(service)] }
	if d.WarnOfOrphans && slices.ContainsFunc(plan.Orphans, isNew) {
		d.warn("these services are not in the Compose files, and keep running: " + strings.Join(plan.Orphans, ", ") +
			"; add --remove-orphans to remove them")
	}
}

// withOrphans replaces the IDs of the earlier orphans by those of a plan's orphans.
func withOrphans(ids []string, plan *Plan) []string {
	for _, service := range plan.Existing {
		orphanID := standing.OrphanID(service)
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == orphanID })
		if slices.Contains(plan.Orphans, service) {
			ids = append(ids, orphanID)
		}
	}
	return ids
}

// maxRecordedWarnings limits each list of warnings in the sources, in bytes. Further warnings are shown each time.
const maxRecordedWarnings = 8 << 10

// withWarnings returns the sources of the deployment with the warnings that the user has seen by now.
func (d *deployment) withWarnings(sources api.ComposeSources, plan *Plan) *api.ComposeSources {
	ofFiles := slices.Concat(sources.Warnings, d.fileWarnings)
	if d.stack.IsPartial && d.Options.Build.ReadFiles {
		ofFiles = append(ofFiles, d.known.ofFiles...) // The files of the other services were not checked.
	}
	for i, text := range ofFiles {
		ofFiles[i] = d.Decrypted.Text(text)
	}
	ofServices := slices.Clone(d.known.ofServices)
	if d.WarnOfOrphans {
		ofServices = withOrphans(ofServices, plan)
	}
	for _, c := range plan.Changes {
		if c.Preview == nil {
			continue
		}
		texts := planner.WarningsOf(c.Preview)
		for _, q := range plan.Questions {
			if q.Kind == api.QuestionSecondWriter {
				texts = append(texts, q.Text)
			}
		}
		for _, text := range texts {
			ofServices = append(ofServices, standing.ID(standing.About(c.Name, text)))
		}
	}
	sources.Warnings, sources.ShownWarnings = recordable(ofFiles), recordable(ofServices)
	return &sources
}

// recordable returns the distinct texts that fit into the sources, sorted.
func recordable(texts []string) (kept []string) {
	room := maxRecordedWarnings
	seen := map[string]bool{}
	for _, text := range texts {
		if id := standing.ID(text); !seen[id] && len(text) <= room {
			seen[id] = true
			room -= len(text)
			kept = append(kept, text)
		}
	}
	slices.Sort(kept)
	return kept
}
