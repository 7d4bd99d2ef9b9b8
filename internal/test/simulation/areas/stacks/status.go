package stacks

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func (a *area) statusActions() []play.Action {
	return []play.Action{{Name: "stack-status", Weight: 3, Do: a.showStatus, Draw: func(d *play.Draft) (story.Args, bool) {
		name, ok := a.drawStack(d, nil)
		if ok && d.Chance(0.6) { // The operator looks at a stack after working on it.
			a.addFollowUps(d, name, 1)
		}
		return story.NewArgs("stack", name), ok
	}}}
}

// showStatus runs the commands that show a stack, and checks the claim that the git stack is in sync.
func (a *area) showStatus(r *play.Run, args story.Args) {
	name := args.Get("stack")
	for _, command := range []string{"services", "ps", "history"} {
		r.Shoal("stack", command, name)
	}
	if name == gitStack {
		r.Shoal("stack", "status", name)
	}
	began := time.Now()
	listed := r.Shoal("stack", "ls", "--format", "{{.Name}} {{.Commit}} {{.Status}}")
	v, s := r.State(), a.known(gitStack)
	if len(s.running) > 0 || a.isDisturbed(r, gitStack, began) || a.updatesAutomatically(v, gitStack, began) || deploysFromGit(v, gitStack, began) {
		return
	}
	for _, c := range a.allCommits() {
		if !slices.Contains(strings.Split(listed.Stdout, "\n"), gitStack+" "+api.ShortCommit(c.hash)+" in sync") {
			continue
		}
		// The list says nothing about tags that have moved, nor about scaling by hand.
		wants := a.wantsOfSpecs(slices.Collect(v.Services.By(store.ByStack, gitStack)))
		for i := range wants {
			if wants[i].service == gitStack+"_web" && !c.file.has(withLatest) {
				wants[i].version = c.file.version
			}
		}
		a.checkServing(r, `"stack ls" shows commit `+api.ShortCommit(c.hash)+" as in sync", wants, false)
	}
}
