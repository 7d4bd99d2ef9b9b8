package matrix

import (
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"syscall"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// deployUnchanged repeats the first deployment. The deployment of a new release follows in every cell.
func deployUnchanged(t *trial) { t.deploy(t.deployed) }

func deployBadRelease(t *trial) {
	bad := t.newRelease()
	bad.behavior = "kind=crash"
	outcome := t.Shoal(t.asDeveloper(t.publish(bad, "main")...)...)
	t.expectExit("the deployment of a release that crashes", outcome, 1, 2)
	t.expectServing(production, t.deployed)
}

// cancelDeployment cancels the deployment of a release that has started, but does not become ready.
func cancelDeployment(t *trial) {
	stuck := t.newRelease()
	stuck.behavior = "ready=1h"
	command := t.asDeveloper(t.publish(stuck, "main")...)
	ended := make(chan world.Outcome, 1)
	go func() { ended <- t.Shoal(command...) }()
	t.await(waitLimit, func() error {
		isNew := func(c play.Container) bool { return c.Labels[releaseLabel] == stuck.name }
		if !slices.ContainsFunc(t.Running(production.service("app")), isNew) {
			return errors.New("the deployment does not start the new release")
		}
		return nil
	})
	t.develop("stack", "cancel", production.name)
	t.expectServing(production, t.deployed)
	t.expectExit("the canceled deployment", <-ended, 1)
}

func rollBack(t *trial) {
	first := t.deployed
	t.deploy(t.newRelease())
	t.develop("stack", "rollback", production.name)
	t.expectServing(production, first)
}

func rollBackWithData(t *trial) {
	first := t.deployed
	saved := during(func() { t.deploy(t.newRelease()) })
	t.expectServing(production, t.deployed)
	t.restore(production, saved, func() { t.develop("stack", "rollback", "--with-data", production.name) })
	t.expectServing(production, first)
}

func runLike(t *trial) { t.runOneOff("run", "--like", production.service("app")) }

func composeRun(t *trial) {
	t.runOneOff("compose", "--project-name", production.name, "--file", t.composePath(), "run", "--interactive=false", "app")
}

func (t *trial) runOneOff(command ...string) {
	// The command listens for these signals unless they are ignored, and a listener would stop the virtual clock.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM)
	const code = 7 // No failure of shoal itself has this exit code.
	command = append(command, engine.AppCommand, "kind=job", fmt.Sprint("exit=", code))
	t.expectExit("the one-off command", t.Shoal(t.asDeveloper(command...)...), code)
	t.await(0, func() error { return t.checkOneOff(code) })
	t.expectServing(production, t.deployed)
}

func downAndUp(t *trial) {
	t.remove(production)
	t.deploy(t.deployed)
}

func (t *trial) remove(s stack) {
	if t.project.method == fromStackFile {
		t.develop("stack", "rm", "--detach=false", s.name)
	} else {
		t.develop("down", "--project-name", s.name)
	}
	t.await(0, func() error { return t.checkStopped(s.service("")) })
}

// publishPreview returns the command that deploys a release as a preview by hand, which is always done from a checkout.
func (t *trial) publishPreview(version release) []string {
	command := t.publish(version, "feature")
	if t.project.method == fromGit {
		command = []string{"up", "--project-name", production.name, "--file", t.composePath()}
	}
	return append(command, "--preview", "pr")
}

func preview(t *trial) {
	next := t.newRelease()
	t.develop(t.publishPreview(next)...)
	t.checkAndRemovePreview(stack{name: production.name + "--pr"}, next)
}

func previewWithData(t *trial) {
	next := t.newRelease()
	copied := stack{name: production.name + "--pr", isIsolated: true}
	saved := during(func() { t.develop(append(t.publishPreview(next), "--with-data")...) })
	t.ledger.restore(copied, saved, saved.from)
	t.expectServing(copied, next)
	// A deployment without the flag must keep the copy.
	next = t.newRelease()
	t.develop(t.publishPreview(next)...)
	t.checkAndRemovePreview(copied, next)
}

func (t *trial) checkAndRemovePreview(s stack, version release) {
	t.expectServing(s, version)
	t.remove(s)
	t.expectServing(production, t.deployed)
}
