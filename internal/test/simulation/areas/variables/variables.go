// Package variables is the area of the simulation that changes the variables of a Compose project, and deploys it from
// checkouts with and without its .env file. Its checker "variables" asks whether the service has the values that the
// commands have reported.
package variables

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	checker = "variables"
	stack   = "vars"
	timeout = "70s"
)

// area lets the operator do one thing at a time.
type area struct{ mu sync.Mutex }

// New returns the area for one story.
func New() play.Area {
	a := &area{}
	draw := func(d *play.Draft) (story.Args, bool) {
		return story.NewArgs("value", play.OneOf(d, "red", "green", "blue"), "clean", d.Chance(0.5)), true
	}
	return play.Area{
		Name: "variables",
		Actions: []play.Action{
			{Name: "env-up", Weight: 2, Draw: draw, Do: a.up},
			{Name: "env-set", Weight: 4, Draw: draw, Do: a.set},
			{Name: "env-rollback", Weight: 1, Draw: draw, Do: a.rollBack},
		},
		Begin: func(d *play.Draft) { d.Add("env-up", nil) },
	}
}

// up deploys the project. A clean checkout has no .env file, and fails unless the cluster has kept its value.
func (a *area) up(r *play.Run, args story.Args) {
	a.mu.Lock()
	defer a.mu.Unlock()
	dir := r.Dir(fmt.Sprintf("%s-clean-%t", stack, args.Bool("clean")))
	file := filepath.Join(dir, "compose.yaml")
	text := fmt.Sprintf("services: {web: {image: %q, restart: always, environment: ['COLOR=${COLOR:-none}', 'KEPT=${KEPT:?}']}}", r.Image("web:1"))
	world.Must(os.WriteFile(file, []byte(text), 0o644))
	if !args.Bool("clean") {
		world.Must(os.WriteFile(filepath.Join(dir, ".env"), []byte("KEPT=from-file\nCOLOR=\n"), 0o644))
	}
	if run(r, args, "up", "--project-name", stack, "--file", file, "--timeout", timeout) {
		checkService(r, "KEPT=from-file")
		checkListedValue(r)
	}
}

func (a *area) set(r *play.Run, args story.Args) {
	a.mu.Lock()
	defer a.mu.Unlock()
	variable := "COLOR=" + args.Get("value")
	hasSources := func() bool {
		_, ok := r.State().StackSources.One(store.ByName, stack)
		return ok
	}
	if hasSources() && run(r, args, "env", "set", "--stack", stack, "--timeout", timeout, variable) {
		checkService(r, variable, "KEPT=from-file")
		if listed := r.Shoal("env", "ls", "--stack", stack); strings.Contains(listed.Stdout, " "+args.Get("value")+" ") {
			r.Violationf(checker, "the list shows a value without --reveal: %s", listed)
		}
	}
}

func (a *area) rollBack(r *play.Run, args story.Args) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if run(r, args, "stack", "rollback", "--timeout", timeout, stack) {
		checkListedValue(r)
	}
}

func run(r *play.Run, args story.Args, command ...string) bool {
	outcome := r.Shoal(command...)
	if args.Bool("must-succeed") && !outcome.OK() {
		r.Violationf(checker, "the command has failed: %s", outcome)
	}
	return outcome.OK()
}

// checkListedValue checks that the service has the value of a variable that is listed as deployed.
func checkListedValue(r *play.Run) {
	listed := r.Shoal("env", "ls", "--stack", stack, "--reveal", "--format", "{{.State}} {{.Name}}={{.Value}}")
	if variable, ok := strings.CutPrefix(strings.TrimSpace(listed.Stdout), string(api.VariableDeployed)+" "); ok && listed.OK() {
		checkService(r, variable)
	}
}

// checkService checks the service's spec, unless the cluster cannot show it.
func checkService(r *play.Run, variables ...string) {
	shown := r.Shoal("service", "inspect", "--format", `{{join .Spec.TaskTemplate.ContainerSpec.Env " "}}`, stack+"_web")
	for _, variable := range variables {
		if shown.OK() && !slices.Contains(strings.Fields(shown.Stdout), variable) {
			r.Violationf(checker, "service %s_web has %s instead of %s", stack, strings.TrimSpace(shown.Stdout), variable)
		}
	}
}
