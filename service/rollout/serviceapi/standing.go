package serviceapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/standing"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// handleStandingWarnings lists the stored warnings about the files of projects. It evaluates the services again, so that
// their warnings disappear with the cause.
func handleStandingWarnings(
	_ context.Context, c *control.Control, in feature.Query[endpoint.WarningParams],
) ([]endpoint.StandingWarning, error) {
	v := c.View()
	routes := routeapi.Compile(c, v)
	all := []endpoint.StandingWarning{}
	for project := range v.StackSources.All() {
		isWanted := in.Params.Stack == project.Stack || in.Params.Stack == "" && v.Stack(project.Stack).PreviewOf == ""
		if !isWanted || !project.Sources.Compose || c.May(access.Read, access.Services, "", project.Stack) != nil {
			continue
		}
		services := slices.Collect(v.Services.By(store.ByStack, project.Stack))
		if len(services) == 0 {
			continue
		}
		for _, text := range project.Sources.Warnings {
			all = append(all, endpoint.StandingWarning{Stack: project.Stack, Text: text})
		}
		for _, s := range services {
			for _, text := range append(api.NoteTexts(routes.Warnings(s)), plannedWarnings(v, s)...) {
				wasShown := slices.Contains(project.Sources.ShownWarnings, standing.ID(standing.About(s.Spec.Name, text)))
				all = append(all, endpoint.StandingWarning{Stack: project.Stack, Service: s.Spec.Name, Text: text, IsNew: !wasShown})
			}
			// Only a client knows which services the files define.
			if slices.Contains(project.Sources.ShownWarnings, standing.OrphanID(s.Spec.Name)) {
				all = append(all, endpoint.StandingWarning{Stack: project.Stack, Service: s.Spec.Name, Text: standing.Orphan})
			}
			for _, text := range unplannedWarnings(v, s) {
				all = append(all, endpoint.StandingWarning{Stack: project.Stack, Service: s.Spec.Name, Text: text})
			}
			// These count as new each time, because each deployment of the files is without effect.
			for _, text := range hiddenFileWarnings(v, s) {
				all = append(all, endpoint.StandingWarning{Stack: project.Stack, Service: s.Spec.Name, Text: text, IsNew: true})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b endpoint.StandingWarning) int {
		return cmp.Or(cmp.Compare(a.Stack, b.Stack), cmp.Compare(a.Service, b.Service))
	})
	return all, nil
}

// plannedWarnings returns the standing warnings that a dry run has, too. A deployment records which of them it has shown.
func plannedWarnings(v *store.View, s *api.Service) []string {
	warnings := slices.Concat(
		admission.Warnings(v, s.Problems),
		absentClients(v, s),
		volumeapi.Warnings(v, s),
		routeapi.UnreadLabelWarnings(v, s),
		emptyVolumeWarnings(&s.Spec),
		secretVariableWarnings(&s.Spec),
	)
	if !asksForRoutes(s.Spec.Labels) {
		return warnings
	}
	if owner := routeapi.WebPortOwner(v); owner != nil {
		warnings = append(warnings, api.OwnRouter(owner.Spec.Name, owner.WebPorts()[0]))
	}
	return warnings
}

// unplannedWarnings returns the standing warnings that were in the response when the service got its spec.
func unplannedWarnings(v *store.View, s *api.Service) []string {
	warnings := slices.Concat(misplacedSettings(s), scrapeProblems(v, s), preferProblems(v, s), sharedNodes(v, s))
	if s.Spec.TaskTemplate.Placement != nil {
		warnings = append(warnings, uselessPreferences(s)...)
	}
	return warnings
}

// hiddenFileWarnings returns the nodes' warnings that files which containers wrote hide newer files of the project.
func hiddenFileWarnings(v *store.View, s *api.Service) (warnings []string) {
	if s.Spec.Labels[api.ProjectFilesLabel] == "" {
		return nil
	}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Status.State != swarm.TaskStateRunning {
			continue
		}
		for _, note := range api.NotesWith(t.Warnings(), api.ReasonHiddenFiles) {
			warnings = append(warnings, "node "+control.NodeName(v, t.NodeID)+": "+note.Text)
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}
