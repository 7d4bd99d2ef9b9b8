package service

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// revisionToAdd returns the revision of further tasks. The autoscaler may add some while a
// failed update or rollback is paused: they get what serves, not what failed. That is what
// most running tasks have. The previous revision alone does not tell: it may be that of an
// earlier update that failed, too.
func (p *planner) revisionToAdd() string {
	s := p.service
	if !p.paused() && !p.held() {
		return s.Revision
	}
	running := map[string]int{}
	for _, slot := range p.slots {
		for _, t := range slot.tasks {
			if t.serves() && (t.Revision != s.Revision || p.proven(t)) {
				running[t.Revision]++
			}
		}
	}
	most := s.Revision
	if (p.held() || s.UpdateStatus.State == swarm.UpdateStatePaused) && p.revisions[s.PreviousRevision] != nil {
		most = s.PreviousRevision
	}
	newestFirst := func(a, b *api.Revision) int { return cmp.Compare(b.Number, a.Number) }
	for _, r := range slices.SortedFunc(maps.Values(p.revisions), newestFirst) {
		if running[r.ID] > running[most] {
			most = r.ID
		}
	}
	return most
}

// proven reports whether a running task, or one before it, has outlived the monitor time:
// one that crashes again and again runs, too, for a moment.
func (p *planner) proven(t *task) bool {
	since := p.runningSince(t.ID)
	return t.Passed || !since.IsZero() && p.now.Sub(since) >= p.config().Monitor
}
