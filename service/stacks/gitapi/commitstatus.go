package gitapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// This file has the texts of all commit statuses. Anyone can read the statuses of a public repository, and an error may
// quote a secret. So a status consists of fixed words, the names of stacks and services, and a preview's URL.

// cancelReason is the description of a status that ends without a result.
type cancelReason string

const (
	whyReplaced   cancelReason = "a later deployment has replaced this deployment"
	whyUnfollowed cancelReason = "the stack no longer deploys from this repository"
)

// noPreviewReason is the description of the status of a branch that gets no preview.
type noPreviewReason string

const (
	whyNotCreated    noPreviewReason = "no preview: it cannot be created"
	whyNotDownloaded noPreviewReason = "no preview: the download has failed"
)

func newStatus(s *api.GitSpec, commit string, state git.State, description string) git.Status {
	return git.Status{Commit: commit, Ref: s.Ref, Context: statusContext(s.Stack), State: state, Description: description}
}

func pendingStatus(s *api.GitSpec, commit string) git.Status {
	return newStatus(s, commit, git.Pending, string(api.GitDeploying))
}

func canceledStatus(s *api.GitSpec, commit string, why cancelReason) git.Status {
	return newStatus(s, commit, git.Canceled, string(why))
}

// noPreviewStatus returns the status of a branch. The status of the stack explainedBy has the cause.
func noPreviewStatus(b api.GitBranch, why noPreviewReason, explainedBy string) git.Status {
	preview := &api.GitSpec{Stack: b.Stack, Ref: git.BranchPrefix + b.Name}
	return newStatus(preview, b.Commit, git.Failure, string(why)+seeStatus(explainedBy))
}

// resultStatus returns the status for a deployment that has ended.
func resultStatus(c *control.Control, s *api.GitSpec, ended *api.GitDeployment) git.Status {
	status := newStatus(s, ended.Commit, git.Success, string(ended.State))
	switch {
	case ended.State != api.GitDeployed:
		status.State = git.Failure
		if services := failedServices(c.View(), s, ended); len(services) > 0 {
			status.Description += ": " + strings.Join(services, ", ")
		}
		status.Description += seeStatus(s.Stack)
	case s.PreviewOf != "":
		if status.Link = firstURL(c, s.Stack); status.Link != "" {
			status.Description += ": " + status.Link
		}
	}
	return status
}

func seeStatus(stack string) string { return fmt.Sprintf("; see 'shoal stack status %s'", stack) }

// failedServices names the services that the deployment of a commit has not brought up, with their results.
func failedServices(v *store.View, s *api.GitSpec, ended *api.GitDeployment) (services []string) {
	if ended.State != api.GitFailed {
		return nil
	}
	for _, d := range slices.Backward(deployments.Of(v, s.Stack)) {
		if d.Status.Source != s.Source(ended.Commit) || d.Status.Time.Before(ended.StartedAt) {
			continue
		}
		failure := deployments.ErrorOf(v, d)
		if failure == nil {
			return nil
		}
		for _, service := range failure.Services {
			if service.Result == api.ReleaseFailed {
				services = append(services, service.Name)
			} else {
				services = append(services, fmt.Sprintf("%s (%s)", service.Name, service.Result))
			}
		}
		break
	}
	return services
}

// statusContext returns the name of the commit status that a stack sets.
func statusContext(stack string) string { return "shoal/" + stack }

// hostRule matches a domain without a wildcard in a routing rule, and the path that goes with it.
var hostRule = lazyregexp.New("Host\\(`([^`*]+)`\\)(?: *&& *Path(?:Prefix)?\\(`([^`]+)`\\))?")

// firstURL returns the URL of a stack that a person would open first, which is the shortest. It is "" if the stack has no routes.
func firstURL(c *control.Control, stack string) (first string) {
	for _, r := range routeapi.HTTPRoutes(c) {
		s, ok := c.View().Services.One(store.ByName, r.Service)
		if !ok || s.Spec.Labels[api.StackLabel] != stack {
			continue
		}
		scheme := "http://"
		if r.HTTPS {
			scheme = "https://"
		}
		for _, match := range hostRule().FindAllStringSubmatch(r.Rule, -1) {
			if address := scheme + match[1] + match[2]; first == "" || len(address) < len(first) {
				first = address
			}
		}
	}
	return first
}
