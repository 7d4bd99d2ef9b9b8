package matrix

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The operations in this file take a release from a branch to production.

// pollLimit is enough for a poll of the repository and a deployment.
const pollLimit = time.Minute + waitLimit

func previewBranch(t *trial) {
	t.develop(append(t.publish(t.deployed, "main"), "--preview-branches", "feature/*")...)
	var preview stack
	for range 2 {
		next := t.newRelease()
		t.publish(next, "feature/a")
		preview = t.awaitCommit("feature/a")
		t.expectServing(preview, next)
	}
	t.git.DeleteBranch(repository, "feature/a")
	t.await(pollLimit, func() error {
		if t.State().Stack(preview.name).IsPreview() {
			return errors.New("the preview outlives its branch")
		}
		return t.checkStopped(preview.service(""))
	})
	t.expectServing(production, t.deployed)
}

// awaitCommit requires that the head of a branch is deployed, and returns its stack.
func (t *trial) awaitCommit(branch string) stack {
	var found *api.GitStack
	t.await(pollLimit, func() error {
		for found = range t.State().GitStacks.All() {
			if d := found.Last; d != nil && d.Commit == t.git.Head(repository, branch) && d.State != api.GitDeploying {
				return nil
			}
		}
		return errors.New("no stack deploys branch " + branch)
	})
	if t.err != nil {
		return stack{}
	}
	if d := found.Last; d.State != api.GitDeployed {
		t.failf("branch %s has failed: %w", branch, commandError{world.Outcome{Code: d.ExitCode, Stderr: d.Output}})
	}
	return stack{name: found.Stack}
}

func waitForCheck(t *trial) {
	next := t.newRelease()
	follow := t.publish(next, "main")
	command := append(slices.Clone(follow), "--wait-for-check", "test")
	report := func(state string) {
		t.git.AddStatus(repository, outside.CommitStatus{Commit: t.git.Head(repository, "main"), Context: "test", State: state})
	}
	report("failure")
	t.expectExit("the deployment of a commit with a failed check", t.Shoal(t.asDeveloper(command...)...), 1)
	t.expectExit("the same deployment without the flag", t.Shoal(t.asDeveloper(follow...)...), 1)
	t.expectServing(production, t.deployed)
	report("success")
	t.expectServing(t.awaitCommit("main"), next)
	t.deployed = next
	t.develop(append(follow, "--wait-for-check", "none")...) // No test reports on the later commits of the cell.
}

// promote builds a release in a stack that has only the app's code, and deploys that image to production.
func promote(t *trial) {
	next, staging := t.newRelease(), stack{name: "staging"}
	t.publish(next, "release")
	services := object{}
	for _, key := range t.project.writers {
		services[key] = object{"build": "./src"}
	}
	text, err := json.Marshal(object{"services": services})
	world.Must(err)
	file := filepath.Join(t.Dir(production.name), "staging.yaml")
	world.Must(os.WriteFile(file, text, 0o644))
	t.administer("up", "--project-name", staging.name, "--file", file)
	tested := t.imageIDs(staging)

	command := []string{"up", "--project-name", production.name, "--file", t.composePath(), "--images-from", staging.name}
	if t.project.usesToken {
		t.expectExit("a promotion without rights to staging", t.Shoal(t.asDeveloper(command...)...), 1)
	}
	if t.project.usesToken && t.project.app().at("environment")["PASSWORD"] != nil {
		t.expectExit("an administrator's deployment with a variable of the token", t.Shoal(command...), 1)
		command = append(command, "--yes")
	}
	t.administer(command...)
	if got := t.imageIDs(production); len(got) == 0 || !slices.Equal(got, tested) {
		t.failf("production has the images %v, but staging has %v", got, tested)
	}
	t.administer("down", "--project-name", staging.name, "--volumes")
	t.develop("service", "update", "--env-add", "AFTER=staging", production.service("app"))
	t.expectServing(production, next)
	t.deployed = next
}

func (t *trial) imageIDs(s stack) []string {
	if service, ok := t.State().Services.One(store.ByName, s.service("app")); ok {
		if revision, ok := t.State().Revisions.Get(service.Revision); ok {
			return revision.Images.IDs
		}
	}
	return nil
}
