package access

import (
	"context"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The checks in this file hold at every moment, also during faults and for what the leader does automatically.

// refusedMark is in the names, labels or variables of all requests that must be refused.
const refusedMark = "must-be-refused"

// watchRefusedMarks requires that no part of a forbidden request is ever stored, except in the audit log.
func watchRefusedMarks(r *play.Run) {
	r.Hooks.Change = append(r.Hooks.Change, func(_ *world.Host, _, now api.Object) {
		switch now.(type) {
		case *api.Service, *api.File, *api.Network, *api.Node, *api.Cluster, *api.Token, *api.Role, *api.Hook, *api.Quota, *api.Policy:
			if text := encode(now); strings.Contains(text, refusedMark) {
				r.Violationf(checker, "a request that must be refused has changed a %s: %.300s", now.Kind(), text)
			}
		}
	})
}

// watchAuthors requires that the code of a token is never stored or started in a stack, or with a privilege, that the
// token could not have asked for.
func (a *area) watchAuthors(r *play.Run) {
	r.Hooks.Commit = append(r.Hooks.Commit, func(_ context.Context, _ *world.Host, v *store.View) {
		for s := range v.Services.All() {
			for _, author := range authorsOf(s.Spec.TaskTemplate.ContainerSpec) {
				a.checkAuthor(r, v, &s.Spec, author, "service "+s.Spec.Name)
			}
		}
	})
	// The name of a built image does not say whose code it has, but the labels of its containers do.
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) {
		labels := event.Container.Labels
		if event.Kind != engine.Started || labels[authorLabel] == "" {
			return
		}
		v := r.State()
		if t, ok := v.Tasks.Get(labels[play.TaskLabel]); ok {
			if revision, ok := v.Revisions.Get(t.Revision); ok {
				a.checkAuthor(r, v, &revision.Spec, labels[authorLabel], "container "+event.Container.Name)
			}
		}
	})
}

// authorsOf returns the authors of a container's image and variables.
func authorsOf(container *swarm.ContainerSpec) (authors []string) {
	if _, rest, ok := strings.Cut(container.Image, "/by/"); ok {
		author, _, _ := strings.Cut(rest, ":")
		authors = append(authors, author)
	}
	for _, variable := range container.Env {
		if author, ok := strings.CutPrefix(variable, authorVariable+"="); ok {
			authors = append(authors, author)
		}
	}
	return authors
}

func (a *area) checkAuthor(r *play.Run, v *store.View, spec *swarm.ServiceSpec, author, what string) {
	if author == branchAuthor {
		checkBranch(r, v, spec, what)
	}
	g, isToken := grantNamed(author)
	if !isToken {
		return
	}
	if stack := stackOfService(spec); !g.has(right{"update", "service", stack}) {
		r.Violationf(checker, "%s has the code of token %s, which may not change stack %q", what, author, stack)
	}
	if missing := g.lacks(privilegesOf(v, spec), a.mayHaveHad(author)); missing != "" {
		r.Violationf(checker, "%s has the code of token %s together with the privilege %s, which the token has never had", what, author, missing)
	}
}
