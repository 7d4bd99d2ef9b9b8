package projects

import (
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// records holds what the application has written, by the value of its containers' dataSetLabel.
type records struct {
	mu      sync.Mutex
	written map[string][]string
	// lastOpened is the container that has read the records last.
	lastOpened engine.Container
	// first is the first write to the latest data set.
	first firstWrite
	// split has the data sets whose project files have separate copies on several hosts, as the guarantees allow.
	split map[string]bool
}

// firstWrite is the write that a node must report to turn project files into a volume.
type firstWrite struct {
	host string
	at   time.Time
	// isDue is true once the host has had enough time without a fault to report the write.
	isDue bool
}

// reportTime is how long a healthy node may take to report a first write.
const reportTime = 2 * time.Second

func (all *records) noteWrite(r *play.Run, h *world.Host, set string) {
	switch {
	case len(all.written[set]) == 0:
		all.first = firstWrite{host: h.Name, at: time.Now()}
	case time.Since(all.first.at) > reportTime && !r.Facts.HeldSince(all.first.at, play.Fact{Kind: play.Fault}):
		all.first.isDue = true
	}
}

func (all *records) watch(r *play.Run) {
	r.Hooks.Engine = append(r.Hooks.Engine, func(h *world.Host, event engine.Event) {
		c := event.Container
		set := c.Labels[dataSetLabel]
		if set == "" || isExcused(r) {
			return
		}
		all.mu.Lock()
		defer all.mu.Unlock()
		isElsewhere := len(all.written[set]) > 0 && all.first.host != h.Name
		if event.Kind == engine.Created && isElsewhere && !all.first.isDue && cannotReportFirstWrite(r, all.first.host) {
			all.split[set] = true
		}
		switch {
		case all.split[set]:
		case event.Kind == engine.Wrote:
			all.noteWrite(r, h, set)
			all.written[set] = append(all.written[set], event.Record)
			// A database trusts its cache, so it never reads what another one writes after its start.
			if next := all.lastOpened; next.ID != c.ID && next.Labels[dataSetLabel] == set {
				r.Violationf(checker, "container %s on %s still writes, although %s has read the data", c.Name, h.Name, next.Name)
			}
		case event.Kind == engine.Opened:
			all.lastOpened = c
			all.check(r, h, c, event.Records)
		case event.Kind == engine.Started && c.App.Kind != engine.DB:
			data := slices.IndexFunc(c.Mounts, func(m engine.Mount) bool { return m.Target == dataTarget })
			found, _ := engine.ReadRecords(h.Engine.HostPath(c.Mounts[data].Source)) // Unreadable records are missing.
			all.check(r, h, c, found)
		}
	})
}

func (all *records) check(r *play.Run, h *world.Host, c engine.Container, found []string) {
	written := all.written[c.Labels[dataSetLabel]]
	lost := slices.DeleteFunc(slices.Clone(written), func(record string) bool { return slices.Contains(found, record) })
	if len(lost) > 0 {
		r.Violationf(checker, "container %s started on %s without %d of %d records, such as %s", c.Name, h.Name, len(lost), len(written), lost[0])
	} else if len(written) > 0 {
		r.Reach("check: a Compose project reads back its data")
	}
}

// cannotReportFirstWrite reports whether the leader still takes the project files for unwritten, while a host has a fault.
func cannotReportFirstWrite(r *play.Run, host string) bool {
	v := r.State()
	for s := range v.Services.By(store.ByStack, stack) {
		if len(orchestrator.UnwrittenFiles(v, &s.Spec)) > 0 {
			return r.Facts.Holds(play.Fact{Kind: play.Fault, Host: host})
		}
	}
	return false
}

// isExcused reports whether a host is gone for good, or the cluster was set back. The operator may then have to start empty.
func isExcused(r *play.Run) bool {
	hasHappened := func(kind play.FactKind) bool { return r.Facts.HeldSince(time.Time{}, play.Fact{Kind: kind}) }
	return hasHappened(play.Retired) || hasHappened(play.StateReplaced)
}
