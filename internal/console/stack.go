package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

// stackArea returns the page and the buttons of a stack, and the form that deploys a stack from git.
func (s *console) stackArea() area {
	return area{
		pages: map[string]page{
			"/stacks/{name}":    {template: "stack", title: "Stack", section: "overview", load: s.stack},
			"/deployments/{id}": {template: "deployment log", title: "Deployment", section: "overview", load: loadDeploymentLog},
			"/deploy-git":       {template: "git form", title: "Deploy from git", section: "deploy", load: gitForm, static: true},
		},
		handlers: map[string]http.HandlerFunc{"POST /deploy-git": s.submitGitForm},
		actions: map[string]action{
			"rollback-stack": {
				needs: "update service", label: "Roll back", command: "stack rollback --to {release} {stack}",
				plan: planStackRollback, run: rollBackStack, next: "stacks/{stack}",
				ask: "Services, secrets, configs and variables return to that release. The data in volumes is not rolled back.",
			},
			"rollback-stack-data": {
				needs: "update service", label: "Roll back with data", command: "stack rollback --with-data --to {release} {stack}", style: danger,
				plan: planDataRollback, run: rollBackData, next: "stacks/{stack}",
				ask: "Services, secrets, configs, variables and the data in volumes return to that release.",
			},
			"cancel-deployment": {
				needs: "update service", label: "Cancel deployment", command: "stack cancel {stack}", style: danger,
				run: cancelDeployment, title: "Cancel the deployment of {stack}?",
				ask: "The services that it has changed return to the previous release.",
			},
			"remove-stack": {
				needs: "remove service", label: "Remove", command: "stack rm {stack}", style: danger,
				plan: planStackRemoval, run: removeStack, next: "./", title: "Remove the stack {stack}?",
				ask: "Its services, networks, secrets, configs and releases are deleted. This cannot be undone.",
			},
			"protect-stack": {
				needs: needsAdmin, label: "Protect", command: "stack protect {stack}", run: protectStack, title: "Protect the stack {stack}?",
				ask: "Files must then be deployed from a clean git commit. Only administrators can remove services or replace data.",
			},
			"unprotect-stack": {
				needs: needsAdmin, label: "Unprotect", command: "stack unprotect {stack}", style: danger,
				run: unprotectStack, title: "Remove the protection of {stack}?",
				ask: "Everyone who may deploy the stack can then remove its services, and deploy uncommitted files.",
			},
			"unfollow": {
				needs: "remove service", label: "Disconnect", command: "stack unfollow {stack}", style: danger,
				run: unfollowStack, title: "Stop deploying {stack} from git?",
				ask: "The services keep running. A deployment in progress is canceled, and the git settings are deleted.",
			},
		},
	}
}

// stackPage is the data for the page of a stack.
type stackPage struct {
	Name, Health string
	IsProtected  bool
	Size         int
	Rows         []serviceRow
	Problems     serviceProblems
	Diagram      diagram
	Releases     []releaseRow
	Deployments  []deploymentRow
	Variables    []api.VariableStatus
	Git          *api.GitStatus
	Preview      *api.StackPreview // Preview is set if this stack is a preview environment.
	Previews     []api.StackPreview
	Webhooks     []api.HookSummary
	Latest       latestOutput
	Links        []address
	Volumes      []volumeRow
	Failovers    []failoverOffer
	Forecasts    []endpoint.Forecast
}

func (s *console) stack(v *visit) (any, error) {
	p := stackPage{Name: v.name()}
	all, err := v.cluster.Overview(v.Context(), endpoint.ServiceFilter{})
	if err != nil {
		return nil, err
	}
	services := slices.DeleteFunc(all.Services, func(s api.ServiceOverview) bool { return s.Stack != p.Name })
	if p.Git, err = v.gitStatus(p.Name); err != nil {
		return nil, err
	}
	releases, err := v.cluster.Releases(v.Context(), p.Name)
	// A role that is limited to single services cannot read the releases of their stack.
	if err != nil && !errdefs.IsPermissionDenied(err) && !errdefs.IsNotFound(err) {
		return nil, err
	}
	if len(services) == 0 && len(releases) == 0 && p.Git == nil {
		return nil, errdefs.ErrNotFound.WithMessage("stack " + p.Name + " not found")
	}
	p.Deployments = v.storedDeployments(p.Name)
	p.Latest = v.latestOutput(p.Deployments, p.Git)
	if p.Variables, err = v.stackVariables(p.Name); err != nil {
		return nil, err
	}
	points := optionalPart(v, "restore points of "+p.Name, func(ctx context.Context) ([]api.PointStatus, error) {
		return v.cluster.RestorePoints(ctx, p.Name)
	})
	for _, r := range releases {
		row := releaseRow{Release: r}
		if i := slices.IndexFunc(points, func(point api.PointStatus) bool { return point.Release == r.Number }); i >= 0 {
			row.Point = &points[i]
		}
		p.Releases = append(p.Releases, row)
	}
	p.Size, p.Health, p.Problems = len(services), health.SummarizeStack(services), problemsOf(services)
	p.Rows = v.withSparklines(v.serviceRows(services[:min(len(services), servicesPerPage)], all.Nodes))
	volumes := optionalPart(v, "volumes of the stack", func(ctx context.Context) ([]api.VolumeStatus, error) {
		return v.cluster.Volumes(ctx, endpoint.VolumeParams{})
	})
	p.IsProtected = slices.Contains(optionalPart(v, "protected stacks", v.cluster.ProtectedStacks), p.Name)
	p.Links = linksOf(p.Rows)
	p.Volumes = volumesOfStack(p.Name, services, volumes)
	p.Failovers = v.failoverOffers(p.Volumes...)
	p.Forecasts = v.forecast(p.Name, p.Health)
	routes := optionalPart(v, "routes of the diagram", v.cluster.HTTPRoutes)
	p.Diagram = drawStack(p.Rows, v.dependencies(p.Name, releases), routes, volumes)
	for _, preview := range optionalPart(v, "previews", v.cluster.StackPreviews) {
		switch p.Name {
		case preview.Of:
			p.Previews = append(p.Previews, preview)
		case preview.Stack:
			p.Preview = &preview
		}
	}
	for _, hook := range optionalPart(v, "webhooks of the stack", v.cluster.Webhooks) {
		if hook.Stack == p.Name {
			p.Webhooks = append(p.Webhooks, hook)
		}
	}
	return p, nil
}

func protectStack(ctx context.Context, o *operation) error {
	return o.report(o.form.Get("stack"), o.Cluster.ProtectStack(ctx, o.form.Get("stack")))
}

func unprotectStack(ctx context.Context, o *operation) error {
	return o.report(o.form.Get("stack"), o.Cluster.UnprotectStack(ctx, o.form.Get("stack")))
}

// linksOf returns the URLs and published ports of services, each once.
func linksOf(rows []serviceRow) (links []address) {
	for _, row := range rows {
		for _, link := range row.Links {
			if !slices.Contains(links, link) {
				links = append(links, link)
			}
		}
	}
	return links
}

// volumesOfStack returns the volumes that belong to a stack, and the external volumes that its services mount.
func volumesOfStack(stack string, services []api.ServiceOverview, all []api.VolumeStatus) (rows []volumeRow) {
	inStack := map[string]bool{}
	for _, s := range services {
		inStack[s.Name] = true
	}
	for _, s := range all {
		if s.Stack == stack || slices.ContainsFunc(s.Services, func(name string) bool { return inStack[name] }) {
			rows = append(rows, newVolumeRow(s))
		}
	}
	return rows
}

// dependencies returns the depends_on entries of a stack's services, keyed by service name. Only releases store them,
// so they are read from the plan for a rollback to the latest release.
func (v *visit) dependencies(stack string, releases []api.Release) map[string][]string {
	i := slices.IndexFunc(releases, func(r api.Release) bool { return r.Number != 0 && r.Result != api.ReleaseDeploying })
	if i < 0 {
		return nil
	}
	plan := optionalPart(v, "dependencies", func(ctx context.Context) (api.Rollback, error) {
		return v.cluster.PlanStackRollback(ctx, stack, endpoint.StackRollbackParams{To: strconv.FormatUint(releases[i].Number, 10)})
	})
	out := map[string][]string{}
	for _, s := range plan.Services {
		for _, d := range s.After {
			out[s.Spec.Name] = append(out[s.Spec.Name], d.Service)
		}
	}
	return out
}

// releaseRow is a release in the table on a stack's page.
type releaseRow struct {
	api.Release
	Point *api.PointStatus // Point is nil if the release has no restore point.
}

// Color returns the condition whose color represents the release's result.
func (r releaseRow) Color() api.Condition {
	switch r.Result {
	case api.ReleaseSucceeded:
		return api.Healthy
	case api.ReleaseDeploying, api.ReleaseConverging:
		return api.Updating
	case api.ReleaseFailed, api.ReleaseRolledBack, api.ReleaseRollbackFailed:
		return api.Failing
	}
	return api.Warned
}

// Origin says what the release was deployed from.
func (r releaseRow) Origin() string {
	_, commit, fromGit := strings.Cut(r.Source, "#")
	switch {
	case r.Outside && r.Source == "" && r.RollbackTo == 0:
		return "manual change"
	case r.RollbackTo != 0:
		return "rollback to " + strconv.FormatUint(r.RollbackTo, 10)
	case fromGit:
		return "commit " + commit
	case r.Checkout.State == api.CheckoutModified:
		return "commit " + api.ShortCommit(r.Checkout.Commit) + " with uncommitted changes"
	case r.Checkout.Commit != "":
		return "commit " + api.ShortCommit(r.Checkout.Commit)
	case r.Source == "":
		return "stack file"
	}
	return shortDigests(r.Source)
}
