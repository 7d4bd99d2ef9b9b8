package orchestrator

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Many programs convert their data when a new version starts. Stopping one half way, and starting the old version on the
// result, does more harm than waiting. The leader says which tasks may be doing that, and for how long. Their nodes
// observe whether they have written anything.

// mayConvertData reports whether a task that is about to run brings a new image to data that its predecessor has left.
func (p *startPlanner) mayConvertData(s *slot, t *task) bool {
	spec := &p.revision(t).Spec
	isUpdate := p.updating() && p.rollout.Kind == api.RolloutUpdate && t.Revision == p.service.Revision && t.Attempts == 0
	isUpdate = isUpdate && !strings.HasSuffix(p.rollout.Release, api.RevertSuffix) // A revert brings an old image.
	hasData := api.WritesMounts(spec) || len(api.ProjectFileMounts(spec)) > 0
	if !isUpdate || !hasData || !api.HasComposeRules(spec.Labels) || p.service.Settings().StartTimeout > 0 || len(s.wanted()) > 1 {
		return false
	}
	previous, ok := p.revisions[p.service.PreviousRevision]
	wasInterrupted := func(o *task) bool { return o.Data().MayConvert && o.Revision == p.service.PreviousRevision }
	return ok && specs.ImageOf(&previous.Spec) != specs.ImageOf(spec) || slices.ContainsFunc(s.tasks, wasInterrupted)
}

// limitDataWork ends the additional time of a task when the task is ready or the time is over. It reads the service's
// present start timeout, so that a user can allow more time without a restart.
func (p *startPlanner) limitDataWork(t *task) {
	if !t.Data().MayConvert {
		return
	}
	switch t.Status.State {
	case swarm.TaskStateRunning:
		t.setMayConvert(false)
	case swarm.TaskStateStarting:
		if end, waits := p.periodEnd(t.Status.Timestamp, health.DataWorkLimit(&p.service.Spec)); waits {
			p.replanAt(end)
		} else {
			t.setMayConvert(false)
		}
	}
}

func (t *task) setMayConvert(may bool) {
	if data := t.Data(); data.MayConvert != may {
		data.MayConvert = may
		t.edit().SetData(data)
	}
}

// continuesDataWork reports whether a rollout that replaces no task must run anyway, because it has superseded an update
// whose task may still fail. That happens when a user allows more time.
func (p *serviceView) continuesDataWork(filled []*slot) bool {
	return p.rollout.Phase == api.RolloutPending && slices.ContainsFunc(filled, func(s *slot) bool {
		t, _ := s.split(p.service.Revision)
		return t != nil && t.Data().MayConvert && !t.over()
	})
}
