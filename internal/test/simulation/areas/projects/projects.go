// Package projects is the area of the simulation in which the operator edits a Compose project with data. Its checker
// "read-back" knows nothing about volumes or home nodes: it only asks whether the application reads back what it wrote.
package projects

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	checker      = "read-back"
	stack        = "notes"
	dataTarget   = "/data"
	dataSetLabel = "sim.data-set"
)

// area is the state of this area in one story.
type area struct {
	records records

	// mu lets the operator do one thing at a time.
	mu      sync.Mutex
	project project
	// isPending is true while the last deployment has not succeeded.
	isPending bool
}

// New returns the area for one story.
func New() play.Area {
	a := &area{records: records{written: map[string][]string{}, split: map[string]bool{}}}
	edit := func(name string, weight int, change func(*project, story.Args)) play.Action {
		return play.Action{Name: name, Weight: weight, Draw: draw, Do: func(r *play.Run, args story.Args) { a.edit(r, args, change) }}
	}
	return play.Area{
		Name: "projects",
		Actions: []play.Action{
			edit("project-update", 4, func(p *project, _ story.Args) { p.release++ }),
			edit("project-rename-service", 3, func(p *project, _ story.Args) { p.service++ }),
			edit("project-rename-data", 2, func(p *project, _ story.Args) { p.source++ }),
			edit("project-toggle-reader", 3, func(p *project, _ story.Args) { p.hasReader = !p.hasReader }),
			edit("project-switch-checkout", 3, func(p *project, _ story.Args) { p.isCleanCheckout = !p.isCleanCheckout }),
			edit("project-mount", 3, func(p *project, args story.Args) {
				p.kind = mountKind(args.Get("kind"))
				p.source++
			}),
			{Name: "project-outage", Weight: 4, Draw: drawOutage, Do: a.outage},
		},
		Begin: func(d *play.Draft) {
			args, _ := draw(d)
			d.Add("project-mount", args)
		},
		Watch: a.records.watch,
	}
}

// draw chooses the arguments of an edit. With "down", the project is removed first. With "agree", the operator continues
// if shoal asks whether to start without the data.
func draw(d *play.Draft) (story.Args, bool) {
	kind := string(play.OneOf(d, mountKinds...))
	return story.NewArgs("kind", kind, "down", d.Chance(0.2), "agree", d.Chance(0.6), "remove-orphans", d.Chance(0.5)), true
}

// edit changes the project and deploys it. The operator first repeats a deployment that has failed.
func (a *area) edit(r *play.Run, args story.Args, change func(*project, story.Args)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isPending && !a.deploy(r, args) {
		return
	}
	next := a.project
	change(&next, args)
	if next.kind == "" {
		return // Shrinking has removed the first deployment.
	}
	if args.Bool("down") {
		r.Shoal("down", "--project-name", stack)
	}
	var plan struct{ Questions []api.Question }
	dryRun := r.Shoal("up", "--project-name", stack, "--file", next.write(r), "--dry-run", "--format", "json")
	isPlanned := json.Unmarshal([]byte(dryRun.Stdout), &plan) == nil
	losesData := slices.ContainsFunc(plan.Questions, func(q api.Question) bool { return q.Kind == api.QuestionReplaceData })
	if losesData {
		r.Reach("event: shoal asks before it replaces data")
		next.dataSet++
	}
	if isPlanned && (!losesData || args.Bool("agree")) {
		a.project = next
	}
	if a.project.kind != "" {
		a.deploy(r, args)
	}
}

func (a *area) deploy(r *play.Run, args story.Args) bool {
	// The operator has read the questions in the dry run.
	command := []string{"up", "--yes", "--project-name", stack, "--file", a.project.write(r), "--timeout", "70s"}
	if args.Bool("remove-orphans") {
		command = append(command, "--remove-orphans")
	}
	outcome := r.Shoal(command...)
	if args.Bool("must-succeed") && !outcome.OK() {
		r.Violationf(checker, "the deployment has failed: %s", outcome)
	}
	a.isPending = !outcome.OK()
	return outcome.OK()
}

func drawOutage(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("for", d.Between(3*time.Second, 30*time.Second)), true
}

// outage cuts off the host of the application.
func (a *area) outage(r *play.Run, args story.Args) {
	if h := a.writerHost(r); h != nil {
		defer r.CutOff(h)()
		time.Sleep(args.Duration("for"))
	}
}

func (a *area) writerHost(r *play.Run) *world.Host {
	a.mu.Lock()
	defer a.mu.Unlock()
	return r.Pick("runs:" + stack + "_" + a.project.writerKey())
}
