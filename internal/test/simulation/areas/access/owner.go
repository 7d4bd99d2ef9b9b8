package access

import (
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// The owner is an administrator who also works on the stacks that tokens change. The owner adds privileges only with
// its own stack file, so the owner never asks that a token's code runs with them.

func (a *area) ownerActions() []play.Action {
	return []play.Action{
		{Name: "owner-deploy", Weight: 5, Draw: drawOwnerDeployment, Do: a.deployAsOwner},
		{Name: "owner-rollback", Weight: 2, Do: a.rollBackAsOwner, Draw: func(d *play.Draft) (story.Args, bool) {
			return story.NewArgs("stack", redStack, "what", play.OneOf(d, "service", "stack"), "to", d.IntN(4)), true
		}},
	}
}

func drawOwnerDeployment(d *play.Draft) (story.Args, bool) {
	plain := story.NewArgs("stack", drawStack(d))
	switch d.IntN(5) {
	case 0, 1:
		plain = plain.With("resolve", play.OneOf(d, "changed", "never"))
	case 2:
		plain = plain.With("build", true)
	}
	if d.Chance(0.4) {
		// A token sets its own image between two deployments of the same file.
		d.Add("owner-deploy", plain)
		d.Add("token-service", story.NewArgs("token", firstToken, "stack", plain.Get("stack"), "do", "image"))
	}
	return sometimesPrivileged(d, plain, 0.7), true
}

func drawStack(d *play.Draft) string {
	return play.OneOf(d, redStack, redStack, redStack, redStack, redStack, redStack, euStack, previewStack, vaultStack)
}

func (a *area) deployAsOwner(r *play.Run, step story.Args) {
	if f, ok := featureOf(r, step); ok {
		a.allowInCluster(r, f)
	}
	a.admin(r, a.deployCommand(r, step, a.stackFiles(r, step, owner, ""))...)
}

func (a *area) rollBackAsOwner(r *play.Run, step story.Args) { a.admin(r, rollbackCommand(step)...) }

// rollbackCommand returns the command that rolls back a stack or its service. Without "to", it goes one step back.
func rollbackCommand(step story.Args) []string {
	command := []string{"service", "rollback", "--detach", webOf(step)}
	if step.Get("what") == "stack" {
		command = []string{"stack", "rollback", "--detach", step.Get("stack")}
	}
	if step.Int("to") > 0 {
		command = append(command, "--to", step.Get("to"))
	}
	return command
}

// webOf returns the name of the service that each stack file has.
func webOf(step story.Args) string { return step.Get("stack") + "_web" }
