package crashes

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/control"
)

// describeSpecs includes the previous spec of each service, because the next rollback returns to it.
func describeSpecs(view *store.View) (items []string) {
	for s := range view.Services.All() {
		items = append(items, s.Spec.Name+" is "+encode(view, s.Spec))
		if s.Previous != nil {
			items = append(items, s.Spec.Name+" was "+encode(view, s.Previous))
		}
	}
	return items
}

// encode returns a value as JSON in which objects have their names instead of their IDs. It drops the quotes, which a
// story would have to escape.
func encode(view *store.View, value any) string {
	raw, err := json.Marshal(value)
	world.Must(err)
	pairs := []string{`"`, ""}
	for n := range view.Networks.All() {
		pairs = append(pairs, n.ID, n.Spec.Name)
	}
	for d := range view.Deployments.All() {
		pairs = append(pairs, d.Status.ID, "DEPLOYMENT")
	}
	for _, f := range filesOf(view) {
		pairs = append(pairs, f.ID, fmt.Sprint(f.Spec.Name, "@", f.Number))
	}
	return digest.ReplaceAllString(strings.NewReplacer(pairs...).Replace(string(raw)), "@DIGEST")
}

// digest matches the digest of an image, which depends on when the image was pushed.
var digest = regexp.MustCompile(`@sha256:[0-9a-f]+`)

// filesOf returns the secrets and configs, without the configs in which the managers store releases.
func filesOf(view *store.View) []*api.File {
	return slices.DeleteFunc(slices.AppendSeq(slices.Collect(view.Secrets.All()), view.Configs.All()), control.IsSystemFile)
}

func describeUpdates(view *store.View) (items []string) {
	for s := range view.Services.All() {
		if s.UpdateStatus != nil {
			items = append(items, fmt.Sprint(s.Spec.Name, " ", s.UpdateStatus.State))
		}
		if s.Hold != nil {
			items = append(items, s.Spec.Name+" waits for its command before the update")
		}
	}
	return items
}

// describeTasks leaves out the task history, which shows each restart.
func describeTasks(view *store.View) (items []string) {
	for t := range view.Tasks.All() {
		s, exists := view.Services.Get(t.ServiceID)
		isHistory := t.DesiredState != swarm.TaskStateRunning && t.DesiredState != swarm.TaskStateComplete && api.Terminal(t.Status.State)
		if !exists || isHistory || t.OneOff != nil && api.Terminal(t.Status.State) {
			continue
		}
		item := fmt.Sprintf("%s.%d%s %s", s.Spec.Name, t.Slot, hostname(view, t.Home), t.Status.State)
		if t.Revision != s.Revision {
			item += " with an earlier spec"
		}
		items = append(items, item)
	}
	return items
}

// describeContainers leaves out the task history: the containers that do not run, and whose tasks have ended.
func describeContainers(r *play.Run, view *store.View) (items []string) {
	for _, h := range r.Hosts() {
		for _, c := range h.Engine.Containers() {
			t, isKnown := view.Tasks.Get(c.Labels[play.TaskLabel])
			isHistory := !c.Running && (!c.Started.IsZero() || isKnown && api.Terminal(t.Status.State))
			if service := c.Labels[play.ServiceLabel]; service != "" && !isHistory {
				image, _, _ := strings.Cut(c.Image, "@")
				items = append(items, fmt.Sprintf("%s %s %v serving=%t", service, image, slices.Sorted(slices.Values(c.Env)), c.Serving))
			}
		}
	}
	return items
}

// noteJobRun is the hook that counts the runs of jobs, such as migrations. A crash must not repeat or skip a run.
func (a *area) noteJobRun(_ *world.Host, event engine.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.before != nil && event.Kind == engine.Started && event.Container.App.Kind == engine.Job {
		a.jobRuns[event.Container.Labels[play.ServiceLabel]]++
	}
}

func describeJobRuns(runs map[string]int) (items []string) {
	for service, count := range runs {
		items = append(items, fmt.Sprint(service, " ", count))
	}
	return items
}

// describeObjects lists the networks, and the stored versions of secrets and configs.
func describeObjects(view *store.View) (items []string) {
	for n := range view.Networks.All() {
		items = append(items, "network "+n.Spec.Name)
	}
	for _, f := range filesOf(view) {
		items = append(items, fmt.Sprintf("%s %s@%d current=%t", f.Of, f.Spec.Name, f.Number, !f.Retired))
	}
	return items
}
