package matrix

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// dataSet names data as the app's owner sees it, whichever volume or node has the data.
type dataSet struct {
	stack, target string
	// replica is a name such as "app.1" if each replica has its own data, and otherwise empty.
	replica string
}

func dataSetOf(c engine.Container, target string) dataSet {
	stackName, _, _ := strings.Cut(c.Labels[play.ServiceLabel], "_")
	set := dataSet{stack: stackName, target: target}
	if strings.HasPrefix(target, privateDir) {
		set.replica = strings.TrimSuffix(strings.TrimPrefix(c.Name, stackName+"_"), "."+c.Labels[play.TaskLabel])
	}
	return set
}

// write is a record that the app has confirmed.
type write struct {
	record            string
	at, writerStarted time.Time
	mayBeLost         bool
}

// period is the time in which data was saved. The exact moment is not known.
type period struct{ from, to time.Time }

func during(do func()) period {
	from := time.Now()
	do()
	return period{from, time.Now()}
}

// ledger knows which records each data set must have. It learns only from the engines and from the operation.
type ledger struct {
	mu     sync.Mutex
	writes map[dataSet][]write
	// jobs has the containers of the migrations and one-off commands that have exited.
	jobs []play.Container
}

func newLedger() *ledger { return &ledger{writes: map[dataSet][]write{}} }

func (l *ledger) observe(h *world.Host, event engine.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := event.Container
	if event.Kind == engine.Exited && c.App.Kind == engine.Job {
		l.jobs = append(l.jobs, play.Container{Container: c, Host: h})
	}
	for _, m := range c.Mounts {
		if event.Kind == engine.Wrote && m.Source == event.Path {
			set := dataSetOf(c, m.Target)
			l.writes[set] = append(l.writes[set], write{record: event.Record, at: time.Now(), writerStarted: c.Started})
		}
	}
}

// findJob returns the first job of a release that has exited with a code.
func (l *ledger) findJob(releaseName string, code int) (play.Container, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.jobs {
		if c.Labels[releaseLabel] == releaseName && c.ExitCode == code {
			return c, true
		}
	}
	return play.Container{}, false
}

// restore records that a stack has got the data that production had in a period. The containers that the stack has
// started since the restore began must have worked on that data, so their writes stay.
func (l *ledger) restore(to stack, saved period, began time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for set, writes := range maps.Clone(l.writes) {
		if set.stack != production.name || strings.HasPrefix(set.target, externalDir) {
			continue
		}
		var restored []write
		for _, w := range writes {
			if w.at.Before(saved.to) {
				w.mayBeLost = w.mayBeLost || w.at.After(saved.from)
				restored = append(restored, w)
			}
		}
		set.stack = to.name
		later := slices.DeleteFunc(l.writes[set], func(w write) bool { return w.writerStarted.Before(began) })
		l.writes[set] = append(restored, later...)
	}
}

// compare returns an error unless a data set has all its records, and no others.
func (l *ledger) compare(set dataSet, found []string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	writes := l.writes[set]
	for _, w := range writes {
		if !w.mayBeLost && !slices.Contains(found, w.record) {
			return fmt.Errorf("data is lost in %s: it has %d of %d records, and not %s", set.target, len(found), len(writes), w.record)
		}
	}
	for _, record := range found {
		if !slices.ContainsFunc(writes, func(w write) bool { return w.record == record }) {
			return fmt.Errorf("%s has data that was undone or belongs to others: record %s", set.target, record)
		}
	}
	return nil
}

// hasWritten reports whether a container has written to a mount since a time.
func (l *ledger) hasWritten(c engine.Container, target string, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.writes[dataSetOf(c, target)], func(w write) bool {
		return w.writerStarted.Equal(c.Started) && w.at.After(since)
	})
}
