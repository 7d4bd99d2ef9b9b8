package gitapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// This file decides what the previews of branches need. It does no I/O.

const (
	// maxBranches limits the branches whose commits are stored with a stack.
	maxBranches = 500
	// A preview's stack name has at most maxPreviewStack characters if possible, which leaves 22 for the names of services.
	maxPreviewStack = 40
	maxBranchSlug   = 23
	branchHashSize  = 6
)

// previewName returns the name of a branch's preview. The hash tells similar names apart, and keeps a branch such as "www"
// from choosing a domain.
func previewName(stack, branch string) string {
	words := strings.FieldsFunc(strings.ToLower(branch), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	slug := strings.Join(words, "-")
	room := max(0, maxPreviewStack-len(api.PreviewStack(stack, "-"))-branchHashSize)
	slug = strings.TrimRight(slug[:min(len(slug), maxBranchSlug, room)], "-")
	sum := sha256.Sum256([]byte(branch))
	return strings.TrimLeft(slug+"-", "-") + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:branchHashSize])
}

// previewSpec returns the settings with which a branch is deployed.
func previewSpec(original api.GitSpec, branch string) api.GitSpec {
	spec := original
	spec.Stack = api.PreviewStack(original.Stack, previewName(original.Stack, branch))
	spec.PreviewOf, spec.Ref, spec.Prune = original.Stack, git.BranchPrefix+branch, true
	spec.PreviewBranches, spec.WaitForChecks, spec.Set = nil, nil, nil
	// These variables select the files and profiles. All others, and the env files, may name the original stack's database.
	spec.Env, spec.EnvFiles = nil, nil
	for _, variable := range original.Env {
		if strings.HasPrefix(variable, "COMPOSE_") && !strings.HasPrefix(variable, "COMPOSE_ENV_FILES=") {
			spec.Env = append(spec.Env, variable)
		}
	}
	return spec
}

func branchOf(preview *api.GitStack) string { return strings.TrimPrefix(preview.Ref, git.BranchPrefix) }

// branchPlan is what the leader does after it has listed the branches.
type branchPlan struct {
	// branches is the new value of api.GitStack.Branches. deploy points to those whose previews are created or updated, the
	// latest push first, because the quota may not have room for all of them.
	branches []api.GitBranch
	deploy   []*api.GitBranch
	// remove names the previews whose branches were deleted.
	remove []string
}

// planBranches compares the listed commits, by branch, with the stack and the previews of its branches.
func planBranches(g *api.GitStack, previews []*api.GitStack, listed map[string]string, now time.Time) (plan branchPlan) {
	isOutdated := map[string]bool{}
	for _, p := range previews {
		branch := branchOf(p)
		isOutdated[branch] = !specs.Same(p.GitSpec, previewSpec(g.GitSpec, branch))
		// The list says nothing about a branch that it was not asked for.
		if listed[branch] == "" && p.URL == g.URL && git.MatchesBranch(g.PreviewBranches, branch) {
			plan.remove = append(plan.remove, p.Stack)
		}
	}
	known := map[string]api.GitBranch{}
	for _, b := range g.Branches {
		known[b.Name] = b
	}
	plan.branches = make([]api.GitBranch, len(listed))
	for i, name := range slices.Sorted(maps.Keys(listed)) {
		b := known[name]
		isPushed := b.Commit != listed[name]
		if isPushed {
			b = api.GitBranch{Name: name, Commit: listed[name], SeenAt: now, Stack: previewSpec(g.GitSpec, name).Stack}
		}
		if now.Sub(b.SeenAt) >= cmp.Or(g.PreviewTTL, releaseapi.DefaultTTL) {
			b.Problem = "" // Its preview would have expired by now, so an abandoned branch takes no free place.
		}
		plan.branches[i] = b
		if isPushed || b.Problem != "" || isOutdated[name] {
			plan.deploy = append(plan.deploy, &plan.branches[i])
		}
	}
	slices.SortFunc(plan.deploy, func(a, b *api.GitBranch) int { return cmp.Or(b.SeenAt.Compare(a.SeenAt), cmp.Compare(a.Name, b.Name)) })
	return plan
}
