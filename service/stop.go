package service

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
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

// SetStarting sets the update status of a stopped service that is being started again. The status is stored
// in the same change that starts the service, so that a waiting client does not mistake the previous status
// for the new status.
func SetStarting(s *api.Service, now time.Time) {
	status := &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &now, Message: startingMessage}
	s.SetUpdate(status, api.Reason{Code: api.ReasonServiceStarting})
}

// starting reports whether the service is being started.
func (p *planner) starting() bool {
	st := p.service.UpdateStatus
	return st != nil && st.State == swarm.UpdateStateUpdating && st.StartedAt != nil && p.updateIs(api.ReasonServiceStarting)
}

// slotsToOpen returns how many task slots may be created now. The number is limited only while a stopped
// service is being started.
func (p *planner) slotsToOpen() int {
	if !p.starting() {
		return math.MaxInt
	}
	return p.remainingParallelism(p.filled(), p.config())
}

// stopService stops the tasks of a service that is marked as stopped. The slots keep their task history, and
// the completed tasks of a job stay completed.
func (p *planner) stopService() {
	if !p.updateIs(api.ReasonServiceStopping) && !p.updateIs(api.ReasonServiceStopped) {
		p.status(swarm.UpdateStateUpdating, stoppingMessage, api.Reason{Code: api.ReasonServiceStopping})
	}
	c := p.config()
	room := parallelism(c)
	if api.Job(p.service.Spec.Mode) {
		room = math.MaxInt // Jobs have no update settings, so all tasks stop at once.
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
	if winding || len(rest) > 0 || p.updateIs(api.ReasonServiceStopped) {
		return
	}
	now, st := p.now, *p.service.UpdateStatus
	st.State, st.Message, st.CompletedAt = swarm.UpdateStateCompleted, stoppedMessage, &now
	p.edit().SetUpdate(&st, api.Reason{Code: api.ReasonServiceStopped})
}

// updateIs reports whether the status of the service's update has this reason.
func (p *planner) updateIs(code api.ReasonCode) bool { return p.service.StatusReason().Code == code }

// close stops the tasks of a slot.
func (p *planner) close(s *slot) {
	for _, t := range s.wanted() {
		if t.Status.State != swarm.TaskStateComplete || !p.current(t) {
			t.stop()
		}
	}
}

// justEnded reports whether a slot's task stopped less than the update delay ago, in which case stopping the
// next task has to wait.
func (p *planner) justEnded(s *slot, delay time.Duration) bool {
	since := p.service.UpdateStatus.StartedAt
	for _, t := range s.tasks {
		if t.wanted() || !t.over() || since != nil && t.UpdatedAt.Before(*since) {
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
