// Package restorepoints is the area of the simulation in which the operator rolls a Compose project back with its data,
// and copies the data into a preview. Its checker "restore-points" asks whether each version finds the data that it left.
package restorepoints

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	checker      = "restore-points"
	stack        = "ledger"
	previewName  = "trial"
	versionLabel = "sim.ledger-version"

	// project has two groups of volumes. The image of web changes with each version.
	project = `services:
  db: {image: %[1]q, restart: always, labels: {%[3]s: '%[4]d', shoal.restore-points: %[5]s}, volumes: ["data:/data", "log:/log"], deploy: %[6]s}
  files: {image: %[1]q, restart: always, labels: {%[3]s: '%[4]d'}, volumes: ["uploads:/data"], depends_on: [db], deploy: %[7]s}
  web: {image: %[2]q, restart: always, ports: ["8190:80"], volumes: ["cache:/cache"], deploy: %[7]s}
volumes: {data: {}, log: {}, uploads: {}, cache: {labels: {shoal.restore-points: never}}}
`
)

var volumes = []string{"data", "log", "uploads"}

// area is the state of this area in one story.
type area struct {
	mu sync.Mutex
	// histories has what is known about each volume of the stack.
	histories map[string]*history
	// isRollingBack is true from a rollback with data until the next deployment.
	isRollingBack bool
}

// history is what the versions have written to one volume.
type history struct {
	// current has the records that the next container must find, unless a rollback has undone them.
	current []string
	version string
	// left has the records that each version had written when the operator left that version.
	left map[string][]string
	// author has the version that has written each record.
	author map[string]string
}

// New returns the area for one story.
func New() play.Area {
	a := &area{histories: map[string]*history{}}
	for _, volume := range volumes {
		a.histories[stack+"_"+volume] = &history{left: map[string][]string{}, author: map[string]string{}}
	}
	return play.Area{
		Name: "restorepoints",
		Actions: []play.Action{
			{Name: "ledger-deploy", Do: a.deploy},
			{Name: "ledger-rollback", Do: a.rollBack},
			{Name: "ledger-preview", Do: a.preview},
		},
		Watch: func(r *play.Run) {
			r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) { a.observe(r, event) })
		},
		Check: checkRecords,
	}
}

func write(r *play.Run, args story.Args) string {
	version, policy := args.Int("version"), args.Get("points")
	if policy == "" {
		policy = string(api.PointsAuto)
	}
	file := filepath.Join(r.Dir(stack), "compose.yaml")
	// Crash points compare end states, so they cannot leave the home nodes to the scheduler's random choice.
	onHost := func(host string) string {
		if !args.Bool("pinned") {
			return "{}"
		}
		return "{placement: {constraints: [node.hostname==" + host + "]}}"
	}
	web := r.Image(fmt.Sprint("web:", 2-version%2))
	text := fmt.Appendf(nil, project, r.Image("db:1"), web, versionLabel, version, policy, onHost("h1"), onHost("h2"))
	world.Must(os.WriteFile(file, text, 0o644))
	return file
}

// run runs a command. With "must-succeed", its failure is a violation.
func run(r *play.Run, args story.Args, command ...string) {
	if outcome := r.Shoal(command...); args.Bool("must-succeed") && !outcome.OK() {
		r.Violationf(checker, "%q has failed: %s", strings.Join(command, " "), outcome)
	}
}

func (a *area) deploy(r *play.Run, args story.Args) {
	a.mu.Lock()
	a.isRollingBack = false
	for _, h := range a.histories {
		h.left[h.version] = slices.Clone(h.current)
	}
	a.mu.Unlock()
	run(r, args, "up", "--project-name", stack, "--file", write(r, args), "--timeout", "70s")
}

// allowStops tells the other checkers that the operator stops a stack's services.
func allowStops(r *play.Run, name string) {
	for _, key := range []string{"db", "files", "web"} {
		r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: name + "_" + key})
	}
}

func (a *area) rollBack(r *play.Run, args story.Args) {
	a.mu.Lock()
	a.isRollingBack = true
	a.mu.Unlock()
	allowStops(r, stack)
	command := []string{"stack", "rollback", "--with-data", stack}
	if to := args.Get("to"); to != "" {
		command = append(command, "--to", to)
	}
	run(r, args, command...)
}

func (a *area) preview(r *play.Run, args story.Args) {
	a.mu.Lock()
	for _, h := range a.histories {
		h.left[previewName] = slices.Clone(h.current)
	}
	a.mu.Unlock()
	name := api.PreviewStack(stack, previewName)
	allowStops(r, name)
	run(r, args, "up", "--project-name", stack, "--file", write(r, args), "--timeout", "70s", "--preview", previewName, "--with-data")
	run(r, args, "stack", "allow", name, "ports")
}

func (a *area) observe(r *play.Run, event engine.Event) {
	version := event.Container.Labels[versionLabel]
	if version == "" || event.Kind != engine.Opened && event.Kind != engine.Wrote {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	prefix := api.PreviewStack(stack, previewName)
	isPreview := strings.HasPrefix(event.Container.Name, prefix)
	h := a.histories[event.Volume]
	switch {
	case isPreview && h != nil:
		r.Violationf(checker, "container %s of the preview uses volume %s of the original stack", event.Container.Name, event.Volume)
	case isPreview && event.Kind == engine.Opened:
		original := stack + strings.TrimSuffix(strings.TrimPrefix(event.Volume, prefix), api.PreviewVolumeSuffix)
		requireRecords(r, event, a.histories[original].left[previewName])
	case isPreview:
	case event.Kind == engine.Wrote:
		h.current = append(h.current, event.Record)
		h.author[event.Record] = version
	default:
		a.opened(r, h, event, version)
	}
}

func (a *area) opened(r *play.Run, h *history, event engine.Event, version string) {
	if !a.isRollingBack || version == h.version {
		requireRecords(r, event, h.current)
	} else {
		r.Reach("check: a rollback returns the data of its release")
		requireRecords(r, event, h.left[version])
		if i := slices.IndexFunc(event.Records, func(record string) bool { return h.author[record] > version }); i >= 0 {
			r.Violationf(checker, "container %s of version %s finds the record %s of version %s in volume %s",
				event.Container.Name, version, event.Records[i], h.author[event.Records[i]], event.Volume)
		}
		h.left[h.version] = h.current // Undoing the rollback must bring back every record.
	}
	h.current, h.version = slices.Clone(event.Records), version
}

func requireRecords(r *play.Run, event engine.Event, wanted []string) {
	lost := slices.DeleteFunc(slices.Clone(wanted), func(record string) bool { return slices.Contains(event.Records, record) })
	if len(lost) > 0 {
		r.Violationf(checker, "container %s started without %d of %d records of volume %s, such as %s",
			event.Container.Name, len(lost), len(wanted), event.Volume, lost[0])
	}
}

// checkRecords requires that the leader completes or removes every point, and that no service stays stopped for a rollback.
func checkRecords(r *play.Run) {
	var problem string
	world.Until(2*time.Minute, func() bool {
		problem = ""
		for p := range r.State().RestorePoints.All() {
			if p.Stack == stack && (p.State != api.PointComplete || p.ReadBy != "") {
				problem = fmt.Sprintf("the point of release %d has the state %s, and is read by %q", p.Release, p.State, p.ReadBy)
			}
		}
		for s := range r.State().Services.All() {
			if s.Spec.Labels[api.RestoringDataLabel] != "" {
				problem = "service " + s.Spec.Name + " is still stopped for a rollback"
			}
		}
		return problem == ""
	})
	if problem != "" {
		r.Violationf(checker, "%s", problem)
	}
}
