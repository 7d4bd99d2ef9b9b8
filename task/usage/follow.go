package usage

import (
	"context"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// reportEvery is the interval between usage reports to the leader. It is short so that additional
	// replicas are serving within 10 s after the load rises, no matter when in the interval the rise begins.
	reportEvery = 2 * time.Second
	// rateOver is the number of report intervals over which CPU usage is averaged, so that a burst of one or
	// two seconds does not cause a scale-up.
	rateOver = 2
	// followFor is how long the leader's request for usage reports stays valid. The leader repeats the
	// request while it needs reports, so a node stops reporting when that leader is gone.
	followFor = time.Minute
)

// following holds the services for which the leader has requested usage reports.
type following struct {
	mu       sync.Mutex
	services map[string]bool // keyed by service ID
	until    time.Time
	changed  notify.Chan
}

// Follow makes Run send usage reports for the tasks of the given services for one minute. The leader has to
// name the services, because a node does not receive the service labels of its tasks.
func (s *Sampler) Follow(services []string) {
	f := &s.following
	f.mu.Lock()
	defer f.mu.Unlock()
	f.services, f.until = map[string]bool{}, time.Now().Add(followFor)
	for _, id := range services {
		f.services[id] = true
	}
	f.changed.Notify()
}

// wanted returns the services to report on; none if the leader wants no reports.
func (f *following) wanted() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().After(f.until) {
		return nil
	}
	return f.services
}

// Run sends usage reports for the tasks of the services selected by Follow, until ctx is canceled. It
// measures nothing while no service is selected.
func (s *Sampler) Run(ctx context.Context, report func([]api.TaskUsage)) error {
	before := map[string][]cpuTime{}
	for {
		services := s.following.wanted()
		if len(services) == 0 {
			clear(before)
			select {
			case <-s.following.changed:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		var reports []api.TaskUsage
		if reports, before = usages(s.sample(ctx, false), before, s.ofServices(services)); len(reports) > 0 {
			for i := range reports {
				reports[i].Idle = s.idleTime(reports[i].TaskID)
			}
			report(reports)
		}
		if !notify.Sleep(ctx, reportEvery) {
			return ctx.Err()
		}
	}
}

// ofServices returns a function that reports whether a task belongs to one of the services.
func (s *Sampler) ofServices(services map[string]bool) func(taskID string) bool {
	state := s.cfg.State()
	return func(taskID string) bool {
		return state != nil && state.Tasks[taskID] != nil && services[state.Tasks[taskID].Task.ServiceID]
	}
}

// cpuTime is a task's total CPU time at one point in time.
type cpuTime struct {
	at      time.Time
	seconds float64
}

// usages returns a usage report for each selected task that was also present in the previous sample. It also
// returns the input for the next call: the latest CPU times of each task, oldest first. A task is first
// reported at its second sample, because a CPU rate needs two samples and a service must not be scaled based
// on missing metrics.
func usages(u api.NodeUsage, before map[string][]cpuTime, selected func(taskID string) bool) (out []api.TaskUsage, next map[string][]cpuTime) {
	next = map[string][]cpuTime{}
	for _, t := range u.Tasks {
		if !selected(t.TaskID) {
			continue
		}
		past := before[t.TaskID]
		if n := len(past); n > 0 && !u.At.After(past[n-1].at) {
			next[t.TaskID] = past // This is the same sample as in the previous call.
			continue
		}
		next[t.TaskID] = append(past[max(0, len(past)+1-rateOver):], cpuTime{u.At, t.CPUSeconds})
		if len(past) == 0 {
			continue
		}
		out = append(out, api.TaskUsage{
			TaskID: t.TaskID, At: u.At, CPU: max(0, t.CPUSeconds-past[0].seconds) / u.At.Sub(past[0].at).Seconds(),
			Memory: t.Memory, MemoryLimit: t.MemoryLimit, Connections: t.Connections, Opened: t.Opened,
		})
	}
	return out, next
}
