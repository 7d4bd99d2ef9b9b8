package httpapi

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	shoalcli "github.com/shoal-cluster/shoal/cli"
)

// newStuckProject returns the user of a project whose second deployment waits for a job that never ends, and then changes web.
func newStuckProject(t *testing.T) projectUser {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": `
services:
  web: {image: "app:1", pull_policy: never, ` + idle + `}
  worker: {image: "app:1", pull_policy: never, environment: ["KEY=${KEY:-old}"], ` + idle + `}`})
	u.run("shop", "up", 0)
	u.write("shop/compose.override.yaml", `
services:
  migrate: {image: "app:2", pull_policy: never, deploy: {mode: replicated-job}}
  web: {image: "app:2", depends_on: {migrate: {condition: service_completed_successfully}}}`)
	u.run("shop", "up --timeout 1s", 4)
	return u
}

// waitingOutput collects the output of a command, and calls a function when the command waits for its turn.
type waitingOutput struct {
	text      string
	meanwhile func()
}

func (o *waitingOutput) Write(p []byte) (int, error) {
	o.text += string(p)
	if strings.Contains(string(p), "Waiting for the deployment") {
		o.meanwhile()
	}
	return len(p), nil
}

// runWaiting runs a command, and other commands while it waits. It returns the first command's output.
func (u projectUser) runWaiting(command string, code int, others ...string) string {
	u.Helper()
	out := &waitingOutput{meanwhile: func() {
		for _, other := range others {
			u.run("shop", other, 0)
		}
	}}
	ctx, cancel := context.WithTimeout(u.Context(), time.Minute)
	defer cancel()
	args := append([]string{"shoal", "--host", "unix://" + u.recorder.socket}, strings.Fields(command)...)
	if got := (shoalcli.App{Build: testBuild}).Run(ctx, args, strings.NewReader(""), out, out); got != code {
		u.Fatalf("%s: exit code %d, want %d:\n%s", command, got, code, out.text)
	}
	return out.text
}

func TestWaitingCommandReadsVariablesAgain(t *testing.T) {
	u := newStuckProject(t)
	u.runWaiting("up worker", 0, "stack cancel shop", "env set --no-deploy KEY=new")
	if env := u.spec("shop_worker").TaskTemplate.ContainerSpec.Env; !slices.Contains(env, "KEY=new") {
		t.Errorf("the service has the variables %q", env)
	}
}

func TestWaitingCommandFailsAfterDown(t *testing.T) {
	u := newStuckProject(t)
	if out := u.runWaiting("compose run worker", 1, "down"); !strings.Contains(out, "was removed while it waited") {
		t.Error(out)
	}
	u.run("shop", "service ls", 0, "!shop_")
}

func TestFixSupersedesAStuckDeployment(t *testing.T) {
	u := newStuckProject(t)
	u.prepareRun("shop", "--no-deps worker")
	u.run("shop", "up --timeout 1ms --no-deps web", 4, "nothing was changed")
	u.run("shop", "up --timeout 1ms migrate", 4, "nothing was changed")
	u.run("shop", "up --timeout 5s web", 4, "!nothing was changed")
	u.run("shop", "stack deployments shop", 0, "superseded")
}
