package orchestrator

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Stopping and starting a service follow its update settings for parallelism and delay. The update order does
// not apply. Task failures do not abort a stop or a start: a task that crashes is restarted as usual.

// These messages appear in the update status of a service that is being stopped or started. When the stop or
// start has finished, clients that wait for updates see a completed update.
const (
	stoppingMessage = "service stopping"
	stoppedMessage  = "service stopped"
	startingMessage = "service starting"
	startedMessage  = "service started"
)

// starting reports whether the service is being started.
func (p *serviceView) starting() bool {
	return p.rollout.Is(api.RolloutStart, api.RolloutRunning)
}

// slotsToOpen returns how many task slots may be created now. The number is limited only while a stopped
// service is being started.
func (p *rolloutView) slotsToOpen() int {
	if !p.starting() {
		return math.MaxInt
	}
	return p.remainingParallelism(p.filled(), p.config())
}

// stopService stops the tasks of a service that is marked as stopped. The slots keep their task history, and
// the completed tasks of a job stay completed.
func (p *rolloutPlanner) stopService() {
	if p.rollout.Kind != api.RolloutStop || !p.rollout.Begun() {
		p.beginRollout(api.RolloutStop, stoppingMessage, api.Reason{Code: api.ReasonServiceStopping})
	}
	c := p.config()
	room := parallelism(c)
	if api.Job(p.service.Spec.Mode) {
		room = math.MaxInt // Jobs have no update settings, so all tasks stop at once.
	}
	if p.service.Spec.Labels[api.RestoringDataLabel] != "" {
		room = math.MaxInt // The whole stack is down until the last task has stopped.
	}
	var rest []*slot
	winding := false
	for _, s := range p.slots {
		if serving(s) == 0 {
			p.close(s) // The slot has no running task, so it can be stopped right away.
		}
		switch {
		case slices.ContainsFunc(s.tasks, p.stopping):
			room--
			winding = true
		case serving(s) == 1:
			rest = append(rest, s)
		case p.justEnded(s, c.Delay):
			room--
		}
	}
	slices.SortFunc(rest, func(a, b *slot) int {
		return cmp.Or(cmp.Compare(b.number, a.number), cmp.Compare(b.home, a.home))
	})
	for _, s := range rest[:max(0, min(room, len(rest)))] {
		p.close(s)
	}
	if !winding && len(rest) == 0 && p.rollout.InProgress() {
		p.completeRollout(stoppedMessage, api.Reason{Code: api.ReasonServiceStopped})
	}
}

// close stops the tasks of a slot.
func (p *rolloutPlanner) close(s *slot) {
	for _, t := range s.wanted() {
		if t.Status.State != swarm.TaskStateComplete || !p.current(t) {
			t.stop()
		}
	}
}

// justEnded reports whether a slot's task stopped less than the update delay ago, in which case stopping the
// next task has to wait.
func (p *rolloutPlanner) justEnded(s *slot, delay time.Duration) bool {
	since := p.periodStart(p.rollout.StartedAt)
	for _, t := range s.tasks {
		if t.wanted() || !t.over() || t.UpdatedAt.Before(since) {
			continue
		}
		if free, waits := p.periodEnd(t.UpdatedAt, delay); waits {
			p.replanAt(free)
			t.rests = true
			return true
		}
	}
	return false
}
