package autoscale

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// simulation models an autoscaled service in simulated time. The load is measured in CPU cores and is spread
// evenly over the running tasks.
type simulation struct {
	policy   Policy
	settings *Settings
	now      time.Time
	replicas int
	limit    float64                         // CPU limit of each task, in cores; 0 means no limit
	load     func(at time.Duration) float64  // total load on the service, in cores
	peak     func(age time.Duration) float64 // additional CPU usage of a task, as a function of the task's age
	silent   func(at time.Duration) bool     // whether metrics are missing at the given time
	quota    int                             // maximum number of replicas that the quota allows; 0 means unlimited

	passed time.Duration   // elapsed simulated time, unaffected by clock jumps
	starts []time.Duration // start time of each task
	tasks  []Task
	steps  []step
	last   Decision
}

type step struct {
	at       time.Duration
	from, to int
	why      string
}

const startTime = 2 * time.Second // time from the scaling decision until a new task runs

func simulate(t *testing.T, labels string, replicas int, load func(time.Duration) float64) *simulation {
	t.Helper()
	s := &simulation{replicas: replicas, load: load, now: time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)}
	s.settings = parsed(t, labels)
	for range replicas {
		s.tasks, s.starts = append(s.tasks, Task{Since: s.now.Add(-time.Hour)}), append(s.starts, -time.Hour)
	}
	return s
}

func parsed(t *testing.T, labels string) *Settings {
	t.Helper()
	s, err := Parse(labelsOf(labels))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// labelsOf parses labels given as NAME=VALUE pairs separated by "|". Each NAME omits the prefix "shoal.autoscale".
func labelsOf(text string) map[string]string {
	labels := map[string]string{"team": "a"}
	for _, l := range strings.Split(text, "|") {
		name, value, ok := strings.Cut(l, "=")
		if ok {
			labels[api.AutoscaleLabel+name] = value
		}
	}
	return labels
}

// run advances the simulation by d, in steps of one second. Metrics arrive every 2 seconds.
func (s *simulation) run(d time.Duration) {
	for end := s.passed + d; s.passed < end; s.now, s.passed = s.now.Add(time.Second), s.passed+time.Second {
		at, running := s.passed, 0
		for _, start := range s.starts {
			if start <= at {
				running++
			}
		}
		if at%(2*time.Second) == 0 && (s.silent == nil || !s.silent(at)) {
			for i := range s.tasks {
				t := &s.tasks[i]
				t.Usage = api.TaskUsage{At: s.now, CPU: s.load(at) / float64(running)}
				if s.peak != nil {
					t.Usage.CPU += s.peak(s.now.Sub(t.Since))
				}
				if s.limit > 0 {
					t.Usage.CPU = min(t.Usage.CPU, s.limit)
					t.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: int64(s.limit * 1e9)}}
				}
			}
		}
		in := Input{Now: s.now, Replicas: s.replicas, Tasks: s.tasks[:running]}
		if s.quota > 0 {
			in.Most, in.Quota = s.quota, fmt.Sprint("the quota allows ", s.quota)
		}
		s.last = s.policy.Decide(s.settings, in)
		if n := s.last.Replicas; n != s.replicas {
			s.steps = append(s.steps, step{at, s.replicas, n, s.last.Why})
			s.scale(n)
		}
	}
}

func (s *simulation) scale(n int) {
	for s.replicas = n; len(s.tasks) < n; {
		s.tasks, s.starts = append(s.tasks, Task{Since: s.now.Add(startTime)}), append(s.starts, s.passed+startTime)
	}
	s.tasks, s.starts = s.tasks[:n], s.starts[:n]
}

// reversals counts how often the autoscaler switched between scaling up and scaling down.
func (s *simulation) reversals() (n int) {
	for i := 1; i < len(s.steps); i++ {
		if (s.steps[i].to > s.steps[i].from) != (s.steps[i-1].to > s.steps[i-1].from) {
			n++
		}
	}
	return n
}

func (s *simulation) String() string {
	var b strings.Builder
	for _, st := range s.steps {
		fmt.Fprintf(&b, "\n  %s: %d > %d: %s", st.at, st.from, st.to, st.why)
	}
	return b.String()
}

func constant(cores float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return cores }
}

// TestBurst checks that the autoscaler adds all needed replicas as soon as the first metrics show a load
// burst, and removes them gradually afterwards.
func TestBurst(t *testing.T) {
	const begins, ends = 62 * time.Second, 10 * time.Minute
	s := simulate(t, "=2-20", 2, func(at time.Duration) float64 {
		if at >= begins && at < ends {
			return 7
		}
		return 0.5
	})
	s.run(ends)
	if len(s.steps) != 1 || s.steps[0].to != 10 || s.steps[0].at > begins+5*time.Second {
		t.Errorf("want one step to 10 replicas within 5 s of %s:%s", begins, s)
	}
	s.run(time.Hour)
	for i, want := range []int{5, 3, 2} {
		if got := s.steps[min(i+1, len(s.steps)-1)]; got.to != want || got.at < ends+time.Duration(i+1)*defaultCooldown-5*time.Second {
			t.Errorf("reduction %d is %+v, want to %d after %d cooldowns", i+1, got, want, i+1)
		}
	}
}

// TestRamp checks that a steadily growing load always has enough replicas, apart from the time needed to
// measure the load and start a replica.
func TestRamp(t *testing.T) {
	load := func(at time.Duration) float64 { return 1 + 15*min(1, at.Minutes()/10) }
	s := simulate(t, "=1-40", 2, load)
	for s.passed < 12*time.Minute {
		s.run(time.Second)
		if at := s.passed; load(at) > float64(s.replicas) {
			t.Fatalf("%.1f cores for %d replicas after %s:%s", load(at), s.replicas, at, s)
		}
	}
	if s.reversals() > 0 || s.replicas < 22 || s.replicas > 28 {
		t.Errorf("%d replicas, want about 16 cores / 70 %%:%s", s.replicas, s)
	}
}

// TestSaturated checks that the replica count doubles until the tasks are no longer at their CPU limit. While
// tasks are at the limit, their real demand cannot be measured.
func TestSaturated(t *testing.T) {
	s := simulate(t, "=1-20", 1, constant(2.4))
	s.limit = 0.5
	s.run(time.Minute + 30*time.Second)
	if s.replicas < 7 || s.replicas > 8 || s.reversals() > 0 {
		t.Errorf("%d replicas after 90 s, want 7 or 8:%s", s.replicas, s)
	}
}

// TestQuickGrowth checks how quickly a service whose tasks are at their CPU limit reaches the needed replica
// count, even though each new task uses extra CPU while it starts.
func TestQuickGrowth(t *testing.T) {
	const begins = 62 * time.Second
	s := simulate(t, "=1-20", 1, func(at time.Duration) float64 {
		if at < begins {
			return 0.3
		}
		return 6.5
	})
	s.limit = 1
	s.peak = func(age time.Duration) float64 {
		if age < 15*time.Second {
			return 1
		}
		return 0
	}
	for s.replicas < 10 && s.passed < 5*time.Minute {
		s.run(time.Second)
	}
	took := s.passed - begins
	s.run(time.Minute)
	if t.Logf("%s%s", took, s); took > 35*time.Second || s.replicas > 12 {
		t.Errorf("%d replicas, 10 after %s; want 10 to 12 within 35 s:%s", s.replicas, took, s)
	}
}

// TestHovering checks that during an hour of load close to the scaling threshold, the autoscaler changes
// direction at most once, whether the load varies quickly, slowly or randomly.
func TestHovering(t *testing.T) {
	for _, replicas := range []int{1, 2, 3, 10} {
		threshold := float64(replicas) * defaultCPU
		shapes := map[string]func(at time.Duration) float64{}
		for _, period := range []time.Duration{20 * time.Second, 4 * time.Minute, 13 * time.Minute, 30 * time.Minute} {
			shapes["sine of "+period.String()] = func(at time.Duration) float64 {
				return 0.1 * math.Sin(2*math.Pi*at.Seconds()/period.Seconds())
			}
			shapes["square of "+period.String()] = func(at time.Duration) float64 {
				return 0.1 - 0.2*float64(at/(period/2)%2)
			}
		}
		for seed := range uint64(5) {
			r := rand.New(rand.NewPCG(seed, 0))
			shapes[fmt.Sprint("noise ", seed)] = func(time.Duration) float64 { return 0.1 * (2*r.Float64() - 1) }
		}
		for name, shape := range shapes {
			s := simulate(t, "=1-100", replicas, func(at time.Duration) float64 { return threshold * (1 + shape(at)) })
			s.run(time.Hour)
			if s.reversals() > 1 {
				t.Errorf("%s round %d replicas: %d reversals:%s", name, replicas, s.reversals(), s)
			}
		}
	}
}

// TestRegret checks that if the load returns after every scale-down, the autoscaler stops scaling down from
// the second time on.
func TestRegret(t *testing.T) {
	s := simulate(t, "=1-10", 6, func(at time.Duration) float64 {
		if at/(10*time.Minute)%2 == 0 {
			return 4
		}
		return 1
	})
	s.run(3 * time.Hour)
	if n := s.reversals(); n == 0 || n > 5 {
		t.Errorf("%d reversals in 3 hours, want few:%s", n, s)
	}
}

// TestStart checks that newly started tasks do not count as idle, and that their CPU usage during startup
// does not cause further scale-up.
func TestStart(t *testing.T) {
	s := simulate(t, "=1-50|.cooldown=5s", 2, constant(2.8))
	s.peak = func(age time.Duration) float64 {
		if age < 15*time.Second {
			return 5
		}
		return 0
	}
	s.run(10 * time.Minute)
	if len(s.steps) != 1 || s.steps[0].to != 4 {
		t.Errorf("want one step to 4 replicas:%s", s)
	}
}

// TestSlowFirstStart checks that a service is not scaled back to zero while its first task is still starting
// and therefore has no connections yet.
func TestSlowFirstStart(t *testing.T) {
	var p Policy
	s, woken := parsed(t, "=0-3"), time.Unix(1e9, 0)
	s.Idle = 10 * time.Second
	for after := range 20 * 60 {
		at := time.Duration(after) * time.Second
		now := woken.Add(at)
		task := Task{Since: woken, Silent: true, Usage: api.TaskUsage{At: now, Idle: at}}
		d := p.Decide(s, Input{Now: now, Replicas: 1, Tasks: []Task{task}})
		if asleep := at >= defaultIdle; (d.Replicas == 0) != asleep {
			t.Fatalf("after %s: %+v", at, d)
		}
	}
}

// TestNoFigures checks that the autoscaler changes nothing while metrics are missing, and reports that they
// are missing.
func TestNoFigures(t *testing.T) {
	s := simulate(t, "=1-10", 4, constant(0.1))
	s.silent = func(at time.Duration) bool { return at > 4*time.Minute && at < 20*time.Minute }
	s.run(20 * time.Minute)
	if len(s.steps) > 0 || !strings.Contains(s.last.Why, "no task has usable metrics") || !strings.Contains(strings.Join(s.last.Sees, ""), "4 without metrics") {
		t.Errorf("%+v%s", s.last, s)
	}
	s.run(defaultCooldown - 5*time.Second)
	if len(s.steps) > 0 {
		t.Errorf("reduced before figures came for a whole cooldown:%s", s)
	}
	s.run(10 * time.Second)
	if s.replicas != 2 {
		t.Errorf("%d replicas, want 2:%s", s.replicas, s)
	}
}

// TestSomeFigures checks that tasks without metrics count as busy, not as idle.
func TestSomeFigures(t *testing.T) {
	var p Policy
	s, now := parsed(t, "=1-10"), time.Unix(1e9, 0)
	for range 3600 {
		now = now.Add(time.Second)
		idle := Task{Since: time.Unix(0, 0), Usage: api.TaskUsage{At: now}}
		if d := p.Decide(s, Input{Now: now, Replicas: 4, Tasks: []Task{idle, {}, {}, {}}}); d.Replicas != 4 {
			t.Fatalf("%+v", d)
		}
	}
}

// TestManual checks that the autoscaler keeps a manually set replica count until the load requires a change.
func TestManual(t *testing.T) {
	s := simulate(t, "=1-10", 3, constant(0.5))
	s.run(defaultCooldown - time.Second)
	s.scale(8)
	s.run(defaultCooldown)
	if s.replicas != 8 {
		t.Errorf("lowered a manual number at once:%s", s)
	}
	s.run(time.Minute)
	if s.replicas != 4 {
		t.Errorf("%d replicas, want half of 8:%s", s.replicas, s)
	}
	s.load = constant(2.8)
	s.scale(1)
	s.run(10 * time.Second)
	if s.replicas < 4 {
		t.Errorf("%d replicas under load, want 4:%s", s.replicas, s)
	}
}

// TestClockJumps checks that a clock jump in either direction neither causes an early scale-down nor stops
// the autoscaler.
func TestClockJumps(t *testing.T) {
	for _, jump := range []time.Duration{time.Hour, -time.Hour, 48 * time.Hour, -48 * time.Hour} {
		s := simulate(t, "=1-10", 4, constant(0.1))
		s.run(defaultCooldown - 10*time.Second)
		s.now = s.now.Add(jump)
		s.run(defaultCooldown - 10*time.Second)
		if len(s.steps) > 0 {
			t.Errorf("%s: reduced before a whole cooldown had passed:%s", jump, s)
		}
		s.run(time.Minute)
		if s.replicas != 2 {
			t.Errorf("%s: %d replicas, want 2:%s", jump, s.replicas, s)
		}
		s.load = constant(5.6)
		s.run(10 * time.Second)
		if s.replicas != 8 {
			t.Errorf("%s: %d replicas under load, want 8:%s", jump, s.replicas, s)
		}
	}
}

// TestHighestWins checks that the metric that needs the most replicas decides. It also checks which base
// value percentage targets refer to, and how unscheduled tasks are handled.
func TestHighestWins(t *testing.T) {
	now := time.Unix(1e9, 0)
	task := Task{
		Usage: api.TaskUsage{At: now, CPU: 0.3, Memory: 300 << 20, MemoryLimit: 1 << 30, Connections: 250},
	}
	decide := func(labels string, r *swarm.ResourceRequirements, unplaced int) Decision {
		task.Resources = r
		return new(Policy).Decide(parsed(t, labels), Input{Now: now, Replicas: 2, Tasks: []Task{task, task}, Unplaced: unplaced})
	}
	reserved := &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 1e8, MemoryBytes: 100 << 20}}
	limited := &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 4e8, MemoryBytes: 600 << 20}, Reservations: reserved.Reservations}
	for _, test := range []struct {
		labels    string
		resources *swarm.ResourceRequirements
		unplaced  int
		want      int
		says      string
	}{
		{"=1-20", nil, 0, 2, "CPU 30% of one core, target 70%"},
		{"=1-20", limited, 0, 3, "CPU 75% of the limit of 0.4 cores, target 70%"},
		{"=1-20", reserved, 0, 9, "CPU 300% of the reservation of 0.1 cores"},
		{"=1-20|.memory=20%", nil, 0, 3, "memory 29% of the node's memory"},
		{"=1-20|.memory=25%", limited, 0, 4, "memory 50% of the limit of 600MiB"},
		{"=1-20|.memory=100%", reserved, 0, 6, "memory 300% of the reservation of 100MiB"},
		{"=1-20|.memory=20%|.connections=100|.cpu=20%", nil, 0, 5, "250 connections for each task, target 100"},
		{"=1-4|.connections=100", nil, 0, 4, "250 connections"},
		{"=1-2|.connections=100", nil, 0, 2, "needs 5 replicas (250 connections for each task, target 100), but the maximum of the range is 2"},
		{"=1-20|.connections=100", nil, 1, 2, "1 tasks are already waiting for a node"},
		{"=3-20", nil, 0, 3, "range shoal.autoscale=3-20"},
		{"=2-20|.schedule=4-6", nil, 0, 4, "range shoal.autoscale.schedule: 4-6"},
	} {
		d := decide(test.labels, test.resources, test.unplaced)
		if all := d.Why + strings.Join(d.Sees, "; "); d.Replicas != test.want || !strings.Contains(all, test.says) {
			t.Errorf("%s: %d replicas, want %d; %q is to be in %q", test.labels, d.Replicas, test.want, test.says, all)
		}
	}
}

// TestQuota checks that the autoscaler adds replicas only up to the quota, that a quota never removes
// replicas, and that scale-down works as it does without a quota.
func TestQuota(t *testing.T) {
	load := 7.0
	s := simulate(t, "=2-20", 2, func(time.Duration) float64 { return load })
	s.quota = 5
	s.run(time.Minute)
	if want := "but the quota allows 5"; s.replicas != 5 || !strings.Contains(s.last.Why, want) {
		t.Fatalf("%d replicas, want 5 and %q: %s%s", s.replicas, want, s.last.Why, s)
	}
	s.quota = 3
	s.run(10 * time.Minute)
	if want := "but the quota allows 3"; s.replicas != 5 || !strings.Contains(s.last.Why, want) {
		t.Fatalf("%d replicas, want 5 and %q: %s%s", s.replicas, want, s.last.Why, s)
	}
	load = 0.1
	s.run(4 * time.Minute)
	if s.replicas != 5 {
		t.Errorf("the time with load counted as calm:%s", s)
	}
	s.run(20 * time.Minute)
	if s.replicas != 2 {
		t.Errorf("%d replicas, want 2:%s", s.replicas, s)
	}

	s = simulate(t, "=4-20", 1, constant(0.1))
	s.quota = 3
	s.run(time.Minute)
	if want := "the minimum of the range is 4 (shoal.autoscale=4-20), but the quota allows 3"; s.replicas != 3 || s.last.Why != want {
		t.Errorf("%d replicas, want 3 and %q: %s", s.replicas, want, s.last.Why)
	}
}

// TestSleepless checks that users are told why a service cannot scale to zero. The reason must also be shown
// while the service is in use, and if its node sends no metrics, as older nodes do.
func TestSleepless(t *testing.T) {
	now := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	for name, tasks := range map[string][]Task{
		"no figures": {{Since: now.Add(-time.Hour)}},
		"in use":     {{Since: now.Add(-time.Hour), Usage: api.TaskUsage{At: now}}},
		"unused":     {{Since: now.Add(-time.Hour), Usage: api.TaskUsage{At: now, Idle: time.Hour}}},
	} {
		d := new(Policy).Decide(parsed(t, "=0-5"), Input{Now: now, Replicas: 1, Tasks: tasks, Sleepless: "node n1 is old"})
		if d.Replicas != 1 || !strings.Contains(strings.Join(d.Sees, "\n"), "node n1 is old") {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

// TestReplicasThatNeverRun checks that a replica that cannot start does not prevent an unused service from
// scaling to zero, but that a replica that has just exited does delay it.
func TestReplicasThatNeverRun(t *testing.T) {
	s, now := parsed(t, "=0-5"), time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	since := now.Add(-time.Hour)
	var p Policy
	sleepsAfter := func(tasks int) time.Duration {
		for at := range 3600 {
			now = now.Add(time.Second)
			unused := Task{Since: since, Usage: api.TaskUsage{At: now, Idle: time.Hour}}
			if p.Decide(s, Input{Now: now, Replicas: 3, Tasks: slices.Repeat([]Task{unused}, tasks)}).Replicas == 0 {
				return time.Duration(at) * time.Second
			}
		}
		return -1
	}
	for _, running := range []int{2, 1, 0} { // One more task exits in each iteration.
		if got := sleepsAfter(running); got != defaultIdle {
			t.Errorf("%d of 3 run: asleep after %s, want %s", running, got, defaultIdle)
		}
	}
}
