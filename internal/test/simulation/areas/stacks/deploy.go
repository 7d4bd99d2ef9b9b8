package stacks

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// convergeTimeout is the --timeout of deployments. Without it, a deployment whose tasks never start would wait forever.
const convergeTimeout = "70s"

func (a *area) deployActions() []play.Action {
	return []play.Action{
		{Name: "stack-deploy", Weight: 14, Draw: a.drawDeployment, Do: a.deploy},
		{Name: "stack-deploy-twice", Weight: 2, Draw: a.drawOverlap, Do: a.deployTwice},
		{Name: "stack-plan", Weight: 1, Draw: a.drawPlan, Do: a.plan},
		{Name: "stack-preview", Weight: 2, Draw: a.drawPreview, Do: a.deploy},
	}
}

func isDeployedByHand(name string) bool { return name != gitStack }

func isStackFile(name string) bool {
	return name != gitStack && name != projectStack && name != folderStack
}

func (a *area) drawDeployment(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, isDeployedByHand)
	if !ok && len(a.drafts) > 0 && d.Chance(0.8) {
		return nil, false // The story is about the git stack.
	}
	if !ok || len(a.drafts) < 2 && d.Chance(0.08) {
		name = play.OneOf(d, "shop", "blog", projectStack, folderStack)
	}
	f := a.drawFile(d, name)
	args := withIf(f.args(), name != folderStack && d.Chance(0.5), "prune", true)
	switch d.IntN(14) {
	case 0:
		args = withIf(args, name != projectStack, "detach", true)
	case 1, 5, 6:
		args = withIf(args.With("interrupt", d.Between(100*time.Millisecond, 12*time.Second)), d.Chance(0.6), "await", true)
	case 2:
		args = withIf(args, isStackFile(name) && !f.has(withBuild) && !f.has(withSecret), "via", "oci")
	case 3:
		args = withIf(args, name != folderStack, "via", "plan")
	case 4:
		args = args.With("flag", drawFlag(d, f))
	}
	return args, true
}

func drawFlag(d *play.Draft, f file) string {
	switch {
	case f.stack == folderStack:
		return play.OneOf(d, "no-cache", "pull", "quiet")
	case f.stack == projectStack:
		return play.OneOf(d, "force-recreate", "no-cache", "retry-images")
	case f.has(withLatest):
		return "retry-images"
	}
	return play.OneOf(d, "resolve-image=never", "resolve-image=changed", "no-cache", "with-registry-auth", "quiet")
}

// deploy deploys a file by hand, in the way that belongs to its stack.
func (a *area) deploy(r *play.Run, args story.Args) {
	f := fileOf(args)
	name := f.stack
	if args.Has("preview") {
		name = api.PreviewStack(f.stack, args.Get("preview"))
	}
	a.deployAs(r, f, name, args)
}

// deployAs deploys a file under a name, checks what the command reports, and returns whether that was success.
func (a *area) deployAs(r *play.Run, f file, name string, args story.Args) bool {
	command, ok := a.prepareCommand(r, f, name, args)
	if !ok {
		return false
	}
	op := a.beginOperation(name, operation{ordered: true, retries: true})
	before, worked := a.takeSnapshot(r, name, op), a.works(f)
	earlier := a.known(name).releases
	// The canary of an earlier file can still change its service, and then even an unchanged file is a new release.
	canary, hadCanary := r.State().Services.One(store.ByCanary, name+"_web")
	outcome := r.Manager().Run(world.Command{Args: command, Timeout: args.Duration("interrupt")})
	if outcome.Interrupted && args.Bool("await") {
		a.checkWithoutClient(r, op, f, worked, earlier)
	}
	a.endOperation(op)

	claim := fmt.Sprintf("the deployment of %s to %s has exited with %d", f.version, name, outcome.Code)
	excused, waited := a.isExcused(r, op), outcome.OK() && !args.Bool("detach")
	switch {
	case f.isRefused() && outcome.OK():
		r.Violationf(deploymentChecker, "%s, although the file has the flaw %q", claim, f.flaw)
	case f.isRefused():
		a.checkUnchanged(r, claim, before)
	case waited:
		a.checkDeployed(r, claim, op, f)
	case hadCanary && reportsUndonePromotion(r.State(), canary, outcome.Stderr):
		// The deployment has undone the promotion of an earlier canary, which aborts that canary.
	case outcome.Code != 0 && !outcome.Interrupted && worked && !excused && a.mustSucceed(r, op, args, outcome):
		r.Violationf(deploymentChecker, "%s, although the file is good and nothing has interfered: %s", claim, outcome)
	case !outcome.OK() && !outcome.Interrupted:
		a.checkReverted(r, claim, op, earlier)
	}
	if waited && args.Bool("prune") && !excused {
		checkPruned(r, claim, f, name)
	}
	a.edit(name, func(s *stack) {
		if waited {
			op.deployed, s.lastGood = &f, &f
		}
		isCertain := !excused && !op.overlapped && !outcome.Interrupted && !args.Bool("detach") && !args.Has("flag") && args.Get("via") != "oci"
		s.releases = s.releases.afterDeployment(f, outcome.OK(), isCertain && !hadCanary)
	})
	a.checkLaterWins(r, op)
	return waited
}

// mustSucceed reports whether the failure of a good file can have no other reason than a bug.
func (a *area) mustSucceed(r *play.Run, op *operation, args story.Args, outcome world.Outcome) bool {
	const isOutdated, isEnding = "since the plan", "being removed"
	if args.Get("via") == "plan" && strings.Contains(outcome.Stderr, isOutdated) || args.Has("preview") && strings.Contains(outcome.Stderr, isEnding) {
		return false
	}
	// A preview environment can expire while it is deployed.
	return a.isCalm(r, op.stack) && (!args.Has("preview") || time.Since(op.began) < args.Duration("ttl"))
}

// checkDeployed checks a deployment that has reported success.
func (a *area) checkDeployed(r *play.Run, claim string, op *operation, f file) {
	excused := a.isExcused(r, op)
	if excused && (f.has(withLatest) || a.status(op).overtaken || a.known(op.stack).changedAt.After(op.began)) {
		return // The command follows a service to whichever version a later change has given it.
	}
	a.checkServing(r, claim, a.wantsOfFile(r.State(), f, op.stack), excused || isEndingPreview(r, op.stack))
}

// checkPruned requires that a stack has no other services than those of a file.
func checkPruned(r *play.Run, claim string, f file, name string) {
	for s := range r.State().Services.By(store.ByStack, name) {
		// A canary that was started by hand stays as long as its service.
		if !slices.Contains(f.serviceKeys(), strings.TrimPrefix(s.Spec.Name, name+"_")) && s.Spec.Labels[api.CanaryOfLabel] == "" {
			r.Violationf(deploymentChecker, "%s, but has not pruned %s", claim, s.Spec.Name)
		}
	}
}

// prepareCommand writes the files, runs the commands that come before the deployment, and returns the arguments of the deployment.
func (a *area) prepareCommand(r *play.Run, f file, name string, args story.Args) (command []string, ok bool) {
	dir := writeFolder(r, a.render(r, f, name))
	if args.Has("preview") {
		name = f.stack
	}
	source := []string{"--compose-file", filepath.Join(dir, composeFile), name}
	var flags []string
	if args.Bool("prune") {
		flags = append(flags, "--prune")
	}
	if args.Has("preview") {
		flags = append(flags, "--preview", args.Get("preview"), "--ttl", cmp.Or(args.Get("ttl"), "1h"))
	}
	plan := slices.Concat([]string{"stack", "plan"}, flags, source)
	switch {
	case f.stack == folderStack:
		command = []string{"deploy", "--name", name, "--replicas", strconv.Itoa(f.replicas), "--env", f.environment()[0], dir}
	case f.stack == projectStack:
		command = slices.Concat([]string{"up", "--project-name", name, "--file", source[1]}, flags)
		if f.has(withLatest) {
			command = append(command, "--pull", "always")
		}
		plan = append(slices.Clone(command), "--dry-run")
	case args.Get("via") == "oci":
		reference := fmt.Sprintf("%s/stacks/%s:%d.%d", r.Registry.Host(), name, f.code, f.settings)
		insecure := []string{"--insecure-registry", r.Registry.Host()}
		if !r.Shoal(slices.Concat([]string{"stack", "publish"}, insecure, source[:2], []string{reference})...).OK() {
			return nil, false
		}
		command = slices.Concat([]string{"stack", "deploy"}, flags, insecure, []string{"oci://" + reference, name})
	default:
		command = slices.Concat([]string{"stack", "deploy"}, flags, source)
	}
	if args.Get("via") == "plan" {
		if index := regexp.MustCompile(`--if-index \d+`).FindString(r.Shoal(plan...).Stdout); index != "" {
			command = append(command, strings.Fields(index)...)
		}
	}
	if args.Bool("detach") {
		command = append(command, "--detach")
	}
	if args.Has("flag") {
		command = append(command, "--"+args.Get("flag"))
	}
	return append(command, "--timeout", convergeTimeout), true
}

// drawOverlap draws two CI jobs that deploy the same stack: a change, and soon afterward the next change or its revert.
func (a *area) drawOverlap(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, func(name string) bool { return isDeployedByHand(name) && !a.lastDraft(name).has(withLatest) })
	if !ok {
		return nil, false
	}
	return a.drawOverlapOf(d, name), true
}

func (a *area) drawOverlapOf(d *play.Draft, name string) story.Args {
	f := a.lastDraft(name)
	if f.flaw != "" || f.has(withCanary) || d.Chance(0.4) {
		f = a.drawFile(d, name)
	}
	earlier := a.newVersion()
	if !buildsSlowly(earlier) && d.Chance(0.8) {
		earlier = a.newVersion()
	}
	return f.args().With("earlier", earlier).With("by", d.Between(orderedAfter, 4*time.Second))
}

// deployTwice deploys a file while the deployment of another version of it is in progress.
func (a *area) deployTwice(r *play.Run, args story.Args) {
	earlier := fileOf(args)
	earlier.code, earlier.flaw = max(1, args.Int("earlier")), ""
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		a.deploy(r, earlier.args())
	}()
	time.Sleep(args.Duration("by"))
	a.deploy(r, fileOf(args).args())
	<-ended
}

// checkLaterWins runs when an operation has ended. If a deployment that began later has succeeded meanwhile, that
// deployment's version must still be serving.
func (a *area) checkLaterWins(r *play.Run, ended *operation) {
	s := a.known(ended.stack)
	if f := a.status(s.last).deployed; f != nil && s.last != ended && len(s.running) == 0 && !a.isExcused(r, s.last) {
		r.Reach("check: the later deployment wins")
		a.checkDeployed(r, fmt.Sprintf("the later of two deployments of %s has succeeded with %s", ended.stack, f.version), s.last, *f)
	}
}

func (a *area) drawPlan(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, isStackFile)
	if !ok {
		return nil, false
	}
	return a.drawNextFile(d, name).args(), true
}

// plan runs the commands that show a file without deploying it.
func (a *area) plan(r *play.Run, args story.Args) {
	f := fileOf(args)
	path := filepath.Join(writeFolder(r, a.render(r, f, f.stack)), composeFile)
	before := a.takeSnapshot(r, f.stack, nil)
	r.Shoal("stack", "config", "--compose-file", path)
	r.Shoal("stack", "plan", "--prune", "--compose-file", path, f.stack)
	a.checkUnchanged(r, "stack "+f.stack+" was only planned", before)
}
