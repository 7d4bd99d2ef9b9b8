package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// hookOfLabel has the ID of the task to which the container of a pre_start hook belongs.
const hookOfLabel = "com.shoal.pre-start.task"

// checkFencing requires that no container opens a highly available volume while a container on another host writes it.
func (a *area) checkFencing(r *play.Run, h *world.Host, event engine.Event) {
	c, view := event.Container, r.State()
	task, ok := view.Tasks.Get(cmp.Or(c.Labels[taskIDLabel], c.Labels[hookOfLabel]))
	if !ok {
		return
	}
	revision, ok := view.Revisions.Get(task.Revision)
	isHA := func(m api.VolumeMount) bool {
		return m.Name == event.Volume && m.RunsOnHomeNode() && api.IsHA(m.Labels)
	}
	if !ok || !slices.ContainsFunc(api.VolumeMounts(task.ServiceID, &revision.Spec, task.Slot), isHA) {
		return
	}
	rivals := map[*world.Host][]engine.Container{}
	for _, other := range r.Hosts() {
		if other != h && other.EnforcesLeases() {
			rivals[other] = writersOn(other, event.Volume)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fenced[mountOf{c.ID, event.Volume}] = true
	r.Reach("checked: a writer of a highly available volume started")
	for other, writers := range rivals {
		for _, rival := range writers {
			// Former managers that still have a quorum keep renewing leases.
			if a.fenced[mountOf{rival.ID, event.Volume}] && !r.Facts.HeldSince(rival.Started, play.Fact{Kind: play.StateReplaced}) {
				r.Violationf(fencingChecker, "container %s opened volume %s on %s while %s still wrote it on %s",
					c.Name, event.Volume, h.Name, rival.Name, other.Name)
			}
		}
	}
}

// drawSharing adds a highly available database, more writers of its volume, and usually the loss of their home node.
func (a *area) drawSharing(d *play.Draft) (story.Args, bool) {
	if !hasSeveralHosts(d) {
		return nil, false
	}
	a.planned.services++
	s := play.Service{Name: fmt.Sprint("db", a.planned.services), Volume: fmt.Sprint("data", a.planned.services)}
	d.Services = append(d.Services, s)
	a.planned.replicated = append(a.planned.replicated, s.Volume)
	d.Add("db-create", story.NewArgs("name", s.Name, "volume", s.Volume, "ha", true))
	d.AddStep(story.Step{Wait: 5 * time.Second, Action: "replica-wait", Args: story.NewArgs("volume", s.Volume)})
	for _, writer := range []string{"replicas", "job", "sidecar", "hook", "migration"} {
		if d.Chance(0.4) {
			args := story.NewArgs("name", s.Name, "volume", s.Volume, "with", writer, "for", d.Between(10*time.Second, time.Minute))
			d.AddStep(story.Step{Action: "db-share", Args: args, Background: true})
		}
	}
	if d.Chance(0.4) {
		d.AddStep(story.Step{Action: "one-off", Args: story.NewArgs("name", s.Name, "kind", "db", "run", "1m"), Background: true})
	}
	if d.Chance(0.7) {
		args := story.NewArgs("volume", s.Volume, "for", d.Between(3*time.Second, 35*time.Second), "cut", d.Chance(0.7))
		d.AddStep(story.Step{Wait: d.Between(0, 8*time.Second), Action: "home-lost", Args: args, Background: d.Chance(0.5)})
	}
	return nil, false
}

// share runs another writer of a database's highly available volume for a while. The writer does not exit before that.
func share(r *play.Run, args story.Args) {
	owner, writer := args.Get("name"), args.Get("with")
	if homeOf(r, args.Get("volume")) == nil {
		return
	}
	options := map[string][]string{
		"replicas":  {"--replicas", "2", "--update-order", "start-first"},
		"job":       {"--mode", "replicated-job"},
		"sidecar":   {"--label", api.SidecarOfLabel + "=" + owner, "--env", engine.AppVariable + "=port=9000"},
		"migration": {"--label", api.BeforeLabel + "=" + engine.AppCommand + " kind=db"},
		"hook": {"--label", fmt.Sprintf(`%s=[{"command":[%q,"kind=job"]},{"command":[%[2]q,"kind=db"]}]`,
			api.PreStartLabel, engine.AppCommand)},
	}
	name := owner + "-" + writer
	mount := "src=" + args.Get("volume") + ",dst=/data,volume-label=" + api.HALabel + "=true"
	if writer == "replicas" {
		mount += ",volume-label=" + api.VolumeOverlapLabel + "=true"
	}
	create := []string{"service", "create", "--detach", "--name", name, "--mount", mount}
	// With the database's own command, the service would be refused as a second writer.
	run(r, slices.Concat(create, options[writer], []string{r.Image("db:1"), writer})...)
	time.Sleep(args.Duration("for"))
	r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: name})
	// The cluster cannot converge with an endless job or hook, so the removal must outlast a fault.
	for attempt := 0; attempt < 10 && !run(r, "service", "rm", name).OK(); attempt++ {
		time.Sleep(5 * time.Second)
	}
}
