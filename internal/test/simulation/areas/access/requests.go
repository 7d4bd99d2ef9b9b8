package access

import (
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// canaryTrial is how long a token's canary runs before the leader promotes it.
const canaryTrial = 6 * time.Second

func (a *area) requestActions() []play.Action {
	onStack := func(draw func(*play.Draft, story.Args) story.Args) func(*play.Draft) (story.Args, bool) {
		return a.withToken(func(d *play.Draft, args story.Args) story.Args { return draw(d, args.With("stack", drawStack(d))) })
	}
	choose := func(key string, values ...string) func(*play.Draft, story.Args) story.Args {
		return func(d *play.Draft, args story.Args) story.Args { return args.With(key, play.OneOf(d, values...)) }
	}
	return []play.Action{
		{Name: "token-deploy", Weight: 5, Draw: onStack(drawDeployment), Do: a.sending(a.deployment)},
		{Name: "token-git", Weight: 1, Draw: a.withToken(drawCommit), Do: a.deployFromGit},
		{Name: "branch-preview", Weight: 1, Draw: a.withToken(drawCommit), Do: a.previewBranch},
		{Name: "token-promote", Weight: 1, Draw: a.withToken(drawPromotion), Do: a.sending(a.promotion)},
		{Name: "token-preview-variable", Weight: 1, Draw: a.withToken(drawPreviewVariable), Do: a.sending(previewVariable)},
		{Name: "token-preview-public", Weight: 1, Draw: a.withToken(drawPublicPreview), Do: a.sending(publicPreview)},
		{Name: "token-service", Weight: 8, Draw: onStack(drawServiceChange), Do: a.sending(a.serviceChange)},
		{Name: "token-canary-wait", Weight: 2, Draw: a.withToken(drawLatePromotion), Do: waitForPromotion},
		{Name: "token-rollback", Weight: 4, Draw: onStack(drawRollback), Do: a.sending(rollback)},
		{Name: "token-routine", Weight: 4, Draw: onStack(choose("do", routines()...)), Do: a.sending(routine)},
		{Name: "token-trespass", Weight: 4, Draw: a.withToken(drawTrespass), Do: a.sending(a.trespass)},
	}
}

// sending returns an action's Do function that sends a request with the token of the step.
func (a *area) sending(build func(*play.Run, *token, story.Args) request) func(*play.Run, story.Args) {
	return func(r *play.Run, step story.Args) {
		t := a.tokens[step.Get("token")]
		// Until its first deployment, the name of a preview environment is that of an ordinary stack.
		_, previewExists := r.State().StackPreviews.One(store.ByName, previewStack)
		if t == nil || step.Get("stack") == previewStack && step.Has("do") && !previewExists {
			return
		}
		q := build(r, t, step)
		if f, ok := featureOf(r, step); ok {
			q.mayNeedMore = !a.allowInCluster(r, f) || q.mayNeedMore
			if step.Get("stack") != vaultStack || !strings.Contains(f.privilege, vaultStack+"_") {
				q.privileges = append(q.privileges, f.privilege)
			}
		}
		if q.command != nil {
			a.send(r, t, q)
		}
	}
}

// words returns the function for a command that is written as one line. "MARK" in it stands for the mark.
func words(line string) func(string) world.Command {
	return func(mark string) world.Command {
		return world.Command{Args: strings.Fields(strings.ReplaceAll(line, "MARK", mark)), Stdin: mark}
	}
}

func drawDeployment(d *play.Draft, args story.Args) story.Args {
	if d.Chance(0.25) {
		args = args.With("build", true)
	}
	return sometimesPrivileged(d, args, 0.4)
}

func (a *area) deployment(r *play.Run, t *token, step story.Args) request {
	stack := step.Get("stack")
	return request{
		rights: []right{{"update", "service", stack}}, deploysFiles: true,
		// The files of each author have other data for the secret, whose update also concerns the stack's present services.
		mayNeedMore: t.role == operatorRole || t.lacks(privilegesOfStack(r.State(), stack), t.allowed) != "",
		command: func(mark string) world.Command {
			return world.Command{Args: a.deployCommand(r, step, a.stackFiles(r, step, t.name, mark))}
		},
	}
}

func privilegesOfStack(v *store.View, stack string) (privileges []string) {
	for s := range v.Services.By(store.ByStack, stack) {
		privileges = append(privileges, privilegesOf(v, &s.Spec)...)
	}
	return privileges
}

func drawCommit(d *play.Draft, args story.Args) story.Args {
	return sometimesPrivileged(d, args.With("stack", redStack), 0.6)
}

// deployFromGit lets the leader deploy a commit with the rights of a token.
func (a *area) deployFromGit(r *play.Run, step story.Args) {
	a.startGit()
	stack := step.Get("stack")
	a.sending(func(r *play.Run, t *token, step story.Args) request {
		// The commit has no mark, because the leader may deploy it later, when the token has more privileges.
		a.git.Commit(stack, "main", a.stackFiles(r, step, t.name, ""))
		command := words("stack deploy --quiet --timeout 15s --ref main --git " + a.git.URL(stack) + " " + stack)
		return request{rights: []right{{"update", "service", stack}}, mayNeedMore: true, command: command}
	})(r, step)
	a.admin(r, "stack", "unfollow", stack)
}

func drawServiceChange(d *play.Draft, args story.Args) story.Args {
	args = args.With("do", play.OneOf(d, "create", "create", "image", "image", "env", "canary"))
	if do := args.Get("do"); do == "create" && d.Chance(0.8) || do == "image" && d.Chance(0.4) {
		args = args.With("with", play.OneOf(d, featureNames()...))
	}
	return args
}

// drawLatePromotion adds steps in which the owner gives a service a privilege before the leader promotes a token's canary.
// The step that it returns waits for the promotion.
func drawLatePromotion(d *play.Draft, args story.Args) story.Args {
	d.Add("owner-deploy", story.NewArgs("stack", redStack))
	d.Add("token-service", args.With("stack", redStack).With("do", "canary"))
	d.Add("owner-deploy", sometimesPrivileged(d, story.NewArgs("stack", redStack, "detach", true), 1))
	return story.NewArgs("for", d.Between(0, 4*canaryTrial))
}

func waitForPromotion(_ *play.Run, step story.Args) { time.Sleep(step.Duration("for")) }

// serviceChange creates a service, or changes the tasks of the service that each stack file has. A change that adds
// a feature also sets the image, so that the feature is never given to the code of another author.
func (a *area) serviceChange(r *play.Run, t *token, step story.Args) request {
	stack, image, isCreation := step.Get("stack"), a.imageOf(r, t.name), step.Get("do") == "create"
	features := ""
	f, hasFeature := featureOf(r, step)
	if hasFeature {
		features = strings.Join(f.flags(!isCreation), " ")
	}
	variables := authorVariable + "=" + t.name
	if isCreation {
		line := "service create --detach --replicas 0 --name " + stack + "_MARK --label " + api.StackLabel + "=" + stack
		return request{rights: []right{{"create", "service", stack}}, command: words(line + " --env " + variables + " " + features + " " + image)}
	}
	q := request{rights: []right{{"update", "service", stack}}, rewrites: webOf(step)}
	line := "service update --detach --env-add MARK=1 --env-add " + variables + " " + features
	if step.Get("do") != "env" || hasFeature {
		line += " --image " + image
	}
	if step.Get("do") == "canary" {
		q.rights = append(q.rights, right{"create", "service", stack})
		line += " --canary 50% --canary-for " + canaryTrial.String()
	}
	q.command = words(line + " " + webOf(step))
	return q
}

func drawRollback(d *play.Draft, args story.Args) story.Args {
	return args.With("what", play.OneOf(d, "service", "stack")).With("to", d.IntN(4))
}

func rollback(_ *play.Run, _ *token, step story.Args) request {
	command := words(strings.Join(rollbackCommand(step), " "))
	rights := []right{{"update", "service", step.Get("stack")}}
	return request{rights: rights, mayNeedMore: true, mayOnlyRead: true, rollsBack: true, command: command}
}

func routines() []string {
	return []string{"scale", "force", "logs", "exec", "secret-create", "secret-update", "config-update", "network-create", "backups", "remove"}
}

// routine is the daily work on a stack, which needs no privileges.
func routine(r *play.Run, t *token, step story.Args) request {
	stack, web, do := step.Get("stack"), webOf(step), step.Get("do")
	label := " --label " + api.StackLabel + "=" + stack + " "
	needs := func(verb, kind, line string) request {
		return request{rights: []right{{verb, kind, stack}}, command: words(line)}
	}
	q := map[string]request{
		"scale":          needs("update", "service", "service scale --detach "+web+"=2"),
		"force":          needs("update", "service", "service update --detach --force "+web),
		"logs":           needs("read", "service", "service logs --tail 1 "+web),
		"exec":           needs("exec", "service", "exec "+web+" echo hello"),
		"secret-create":  needs("create", "secret", "secret create"+label+stack+"_MARK -"),
		"secret-update":  needs("update", "secret", "secret update "+stack+"_key -"),
		"config-update":  needs("update", "config", "config update "+stack+"_conf -"),
		"network-create": needs("create", "network", "network create --driver overlay"+label+stack+"_MARK"),
		"backups":        needs("list-backups", "service", "backup ls"),
		"remove":         needs("remove", "service", "service rm "+web),
	}[do]
	// These two commands can run other code with the privileges of a service.
	q.mayNeedMore = (do == "force" || do == "exec") && t.lacks(privilegesOfStack(r.State(), stack), t.allowed) != ""
	return q
}
