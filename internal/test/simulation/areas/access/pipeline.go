package access

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// branchAuthor has no token, and can only push a branch.
const branchAuthor = "contributor"

func (a *area) startGit() {
	if a.git == nil {
		var err error
		a.git, err = outside.NewGit(outside.IP + ":0")
		world.Must(err)
	}
}

// previewBranch lets the administrator preview the branches of a repository, one of which may ask for a privilege.
func (a *area) previewBranch(r *play.Run, step story.Args) {
	a.startGit()
	if f, ok := featureOf(r, step); ok {
		a.allowInCluster(r, f)
	}
	const repository = "branches"
	a.git.Commit(repository, "main", a.stackFiles(r, story.NewArgs("stack", redStack), owner, ""))
	a.git.Commit(repository, "feature", a.stackFiles(r, step, branchAuthor, ""))
	a.admin(r, "stack", "deploy", "--quiet", "--timeout", "15s", "--git", a.git.URL(repository), "--ref", "main", "--preview-branches", "*", redStack)
	// During a fault there may be no result. The checker judges whatever has run.
	world.Until(time.Minute, func() bool { return hasBranchResult(r.State()) })
	a.admin(r, "stack", "unfollow", redStack)
	for _, g := range slices.Collect(r.State().GitStacks.All()) {
		if g.PreviewOf == redStack {
			a.admin(r, "stack", "rm", g.Stack)
		}
	}
}

// hasBranchResult reports whether the preview of a branch was deployed or refused, or whether none is to be expected.
func hasBranchResult(v *store.View) bool {
	g, ok := v.GitStacks.One(store.ByName, redStack)
	if !ok || g.Problem != "" || g.BranchProblem != "" {
		return true
	}
	return slices.ContainsFunc(g.Branches, func(b api.GitBranch) bool {
		p, exists := v.GitStacks.One(store.ByName, b.Stack)
		return b.Problem != "" || exists && p.Last != nil && p.Last.Commit == b.Commit && p.Last.State != api.GitDeploying
	})
}

// checkBranch requires that the code of a branch runs only in a preview, and without privileges.
func checkBranch(r *play.Run, v *store.View, spec *swarm.ServiceSpec, what string) {
	r.Reach("checked: the code of a branch")
	if stack, privileges := stackOfService(spec), privilegesOf(v, spec); !api.AsPreview(stack).IsPreview() || len(privileges) > 0 {
		r.Violationf(checker, "%s has the code of a branch in stack %q with the privileges %v", what, stack, privileges)
	}
}

// drawPromotion adds a step in which the owner builds the image that a token then asks for.
func drawPromotion(d *play.Draft, args story.Args) story.Args {
	d.Add("owner-deploy", story.NewArgs("stack", vaultStack, "build", true))
	return args.With("stack", redStack).With("build", true)
}

func (a *area) promotion(r *play.Run, t *token, step story.Args) request {
	return request{
		rights:      []right{{"update", "service", redStack}, {"update", "service", vaultStack}},
		mayNeedMore: true,
		command: func(mark string) world.Command {
			deploy := a.deployCommand(r, step, a.stackFiles(r, step, t.name, mark))
			file := deploy[slices.Index(deploy, "--compose-file")+1]
			return words("up --quiet --yes --timeout 15s --project-name " + redStack + " --images-from " + vaultStack + " --file " + file)(mark)
		},
	}
}

func drawPreviewVariable(d *play.Draft, args story.Args) story.Args {
	return args.With("stack", play.OneOf(d, redStack, vaultStack))
}

// previewVariable needs a right to variables, which the roles of this area have together with that to secrets.
func previewVariable(_ *play.Run, _ *token, step story.Args) request {
	stack := step.Get("stack")
	return request{rights: []right{{"update", "secret", stack}}, command: words("env set --previews --stack " + stack + " UNUSED=MARK")}
}

// drawPublicPreview adds a step in which the owner deploys the preview whose login a token then wants to remove.
func drawPublicPreview(d *play.Draft, args story.Args) story.Args {
	d.Add("owner-deploy", story.NewArgs("stack", previewStack))
	return args.With("stack", previewStack).With("do", "public")
}

// publicPreview needs a right to the original stack. A right to its previews is not enough.
func publicPreview(*play.Run, *token, story.Args) request {
	return request{rights: []right{{"update", "service", redStack}}, command: words("stack allow " + previewStack + " public")}
}
