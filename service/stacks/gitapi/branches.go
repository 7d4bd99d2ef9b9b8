package gitapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// The preview of a branch is a stack that deploys from git, with a follower of its own. That follower does not poll. The
// original stack's follower lists all branches with its own request, and asks the previews whose branches have moved.

// branchList is the result of one successful poll with the settings that given counts.
type branchList struct {
	given   uint64
	commits map[string]string
}

// offerBranches hands a list to followBranches, in place of an older list that still waits.
func (f *follower) offerBranches(list branchList) {
	select {
	case <-f.branches:
	default:
	}
	f.branches <- list
}

// followBranches runs beside the polling, so that the original stack never waits for its previews.
func (f *follower) followBranches(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case list := <-f.branches:
			if g, ok := f.Control.View().GitStacks.Get(f.id); ok && g.Given == list.given {
				f.updateBranches(ctx, g, list.commits)
			}
		}
	}
}

func (f *follower) updateBranches(ctx context.Context, g *api.GitStack, listed map[string]string) {
	branches, err := f.updatePreviews(ctx, g, listed)
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	f.change(ctx, func(now *api.GitStack) bool {
		isSame := slices.Equal(now.Branches, branches) && now.BranchProblem == problem
		now.Branches, now.BranchProblem = branches, problem
		return !isSame && now.Given == g.Given && ctx.Err() == nil
	})
}

// updatePreviews creates, updates and removes previews with the rights of the stack's owner. It returns the branches to
// store, also with an error.
func (f *follower) updatePreviews(ctx context.Context, g *api.GitStack, listed map[string]string) (_ []api.GitBranch, failed error) {
	if len(listed) > maxBranches {
		return g.Branches, fmt.Errorf("%d branches match --preview-branches, and the limit is %d: delete branches, or change the pattern",
			len(listed), maxBranches)
	}
	owner, err := f.Control.For(g.Requester)
	if err != nil {
		return g.Branches, err
	}
	previews := slices.DeleteFunc(slices.Collect(owner.View().GitStacks.All()), func(p *api.GitStack) bool { return p.PreviewOf != g.Stack })
	plan := planBranches(g, previews, listed, owner.Now().UTC())
	for _, stack := range plan.remove {
		_, err := releaseapi.EndPreview(ctx, owner, stack)
		failed = errors.Join(failed, err)
	}
	var refused []api.GitBranch
	for _, b := range plan.deploy {
		wasRefused := b.Problem != ""
		b.Problem = ""
		if err := askPreview(ctx, owner, g, b.Name, b.Commit); err != nil {
			b.Problem, _, _ = strings.Cut(err.Error(), ": ") // The advice after the cause is for a command line.
		}
		if b.Problem != "" && !wasRefused {
			refused = append(refused, *b)
		}
	}
	for _, b := range refused {
		if !f.reportNoPreview(ctx, g, noPreviewStatus(b, whyNotCreated, g.Stack)) {
			break
		}
	}
	return plan.branches, failed
}

// askPreview creates or renews the preview of a branch, and makes its follower fetch the branch.
func askPreview(ctx context.Context, owner *control.Control, g *api.GitStack, branch, commit string) error {
	spec := previewSpec(g.GitSpec, branch)
	request := api.StackPreviewRequest{Of: g.Stack, Name: previewName(g.Stack, branch), TTL: g.PreviewTTL}
	made, err := releaseapi.BeginPreviewWith(ctx, owner, request, func(tx *store.Tx, isNew bool) error {
		next := &api.GitStack{Meta: api.Meta{ID: api.NewID()}}
		if old, ok := tx.GitStacks.One(store.ByName, spec.Stack); ok && old.Ref == spec.Ref {
			next = api.Clone(old)
		} else if !isNew {
			return fmt.Errorf("preview %s exists, and does not deploy from this branch", spec.Stack)
		}
		if !specs.Same(next.GitSpec, spec) {
			next.GitSpec = spec
			next.Given++
		}
		next.Requester = access.Caller{Means: access.Branch, ID: spec.Stack, Name: branch}.Requester()
		next.BranchCommit = commit
		next.AddRequest(true)
		return tx.Put(next)
	})
	if err == nil && made.Ending {
		return errors.New("the earlier preview is still being removed")
	}
	return err
}

// reportNoPreview sets the status of a branch of stack g that has no preview. It returns false if that has failed.
func (f *follower) reportNoPreview(ctx context.Context, g *api.GitStack, status git.Status) bool {
	to, err := statusTargetOf(f.Control, g)
	if err != nil || to.token.IsZero() {
		return false // The stack's next poll reports the error.
	}
	if err := f.sendStatus(ctx, to, status); err != nil {
		f.log.Warn("cannot set the commit status of a branch", zap.String("ref", status.Ref), zap.Error(err))
		return false
	}
	return true
}

// reportFailedDownload sets the status of the commit that a preview cannot download, once.
func (f *follower) reportFailedDownload(ctx context.Context, preview *api.GitStack) {
	g, ok := f.Control.View().GitStacks.One(store.ByName, preview.PreviewOf)
	b := api.GitBranch{Name: strings.TrimPrefix(preview.Ref, git.BranchPrefix), Commit: preview.BranchCommit, Stack: preview.Stack}
	hasStatus := b.Commit == f.reportedCommit || preview.Last != nil && b.Commit == preview.Last.Commit
	if ok && !hasStatus && f.reportNoPreview(ctx, g, noPreviewStatus(b, whyNotDownloaded, b.Stack)) {
		f.reportedCommit = b.Commit
	}
}
