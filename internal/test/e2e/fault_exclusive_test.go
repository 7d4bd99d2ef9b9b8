package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// TestExclusive checks that two tasks of an exclusive service never run at the same time. Each task locks a
// file that all hosts share, and holds the lock until the task is killed. Whatever happens to the host of
// that task, the next task must find the file unlocked. A service with a longer lease must keep running
// through the same faults.
func TestExclusive(t *testing.T) {
	t.Parallel()
	rnd, _ := seeded(t)
	bed := swarmOf(t, 3, 0)
	db := newLocker(t, bed, "--label", "shoal.exclusive.lease=2s")
	first := db.holder()
	create(t, first.on, "--name", "steady", "--label", "shoal.exclusive=true", "--label", "shoal.exclusive.lease=10m",
		"--constraint", "node.hostname=="+first.on.Name, testbed.WebV1)
	steady := mustLive(t, first.on, "steady")

	db.suffer(cableDown)
	says(t, db.holder().on, "db", "Shutdown", "exclusive: stopped because its node", "renew the lease")
	if !slices.Contains(db.log(), webapp.HoldSignalled+" "+first.on.Name+" "+first.task) {
		t.Errorf("the first task got no stop signal: %q", db.log())
	}
	refused(t, first.on.EngineDocker("start", "db.1."+first.task), first.task+".gate")
	do(t, first.on.KillShoal)
	do(t, startShoal(first.on))

	faults := []hostFault{daemonKilled, daemonPaused, cableDown, watchdogKilled, watchdogPaused, quorumLost}
	n := rounds(t, 3)
	for round := range n - 1 {
		if round < len(faults) {
			db.suffer(faults[round])
		} else {
			db.suffer(faults[rnd.IntN(len(faults))])
		}
	}
	untouched(t, first.on, "steady", steady)
	if n > 3 {
		db.suffer(hostLost)
	}
	t.Logf("%d tasks had the lock, one after the other", len(db.holders()))

	// After the exclusive services are removed, no watchdog process may keep using resources.
	testbed.Must(t, first.on.Shoal("service", "rm", "db", "steady"))
	for _, h := range bed.Hosts() {
		testbed.Eventually(t, patience, func() error {
			if pid, err := h.WatchdogPID(); err == nil {
				return fmt.Errorf("the watchdog of %s still runs: process %d", h.Name, pid)
			}
			return nil
		})
	}
}

// TestExclusiveFailover measures how long an exclusive service has no running task after its host fails, with
// the default lease.
func TestExclusiveFailover(t *testing.T) {
	n := rounds(t, 0)
	if n == 0 {
		t.Skip("20 seconds a round: set " + soakEnv + " to a number of them")
	}
	rnd, _ := seeded(t)
	db := newLocker(t, swarmOf(t, 3, 0))
	var took []time.Duration
	for range n {
		lasts(t.Context(), rnd, 0, 2*time.Second) // Inject the fault at a random moment between two lease renewals.
		took = append(took, db.suffer(hostFault{"host lost", func(l *locker, h *testbed.Host) func() {
			mend := hostLost.begin(l, h)
			says(t, l.other(h), "db", "exclusive: waits until", h.Name+" is down")
			return mend
		}}).Round(100*time.Millisecond))
	}
	slices.Sort(took)
	t.Logf("missing for %v", took)
}

// hostFault is a fault that makes a host lose its lease. begin injects the fault and returns a function that
// repairs it.
type hostFault struct {
	name  string
	begin func(l *locker, h *testbed.Host) (mend func())
}

var (
	cableDown = hostFault{"cut off", func(l *locker, h *testbed.Host) func() {
		l.must(h.LinkDown())
		return func() { l.must(h.LinkUp()) }
	}}
	daemonKilled = hostFault{"daemon killed, engine paused", func(l *locker, h *testbed.Host) func() {
		do(l.t, h.KillShoal)
		engine := l.signal(h.EnginePID, unix.SIGSTOP)
		return func() {
			l.must(unix.Kill(engine, unix.SIGCONT))
			do(l.t, startShoal(h))
		}
	}}
	daemonPaused = hostFault{"daemon paused", func(l *locker, h *testbed.Host) func() {
		daemon := l.signal(h.ShoalPID, unix.SIGSTOP)
		return func() { l.must(unix.Kill(daemon, unix.SIGCONT)) }
	}}
	watchdogKilled = hostFault{"watchdog killed, cut off", func(l *locker, h *testbed.Host) func() {
		l.signal(h.WatchdogPID, unix.SIGKILL)
		return cableDown.begin(l, h)
	}}
	watchdogPaused = hostFault{"watchdog paused, cut off", func(l *locker, h *testbed.Host) func() {
		watchdog, mend := l.signal(h.WatchdogPID, unix.SIGSTOP), cableDown.begin(l, h)
		return func() {
			l.must(unix.Kill(watchdog, unix.SIGCONT))
			mend()
		}
	}}
	quorumLost = hostFault{"quorum lost", func(l *locker, h *testbed.Host) func() {
		others := slices.DeleteFunc(slices.Clone(l.bed.Hosts()), func(o *testbed.Host) bool { return o == h })
		for _, o := range others {
			do(l.t, o.StopShoal)
		}
		testbed.Eventually(l.t, patience, l.free)
		for _, o := range others {
			do(l.t, startShoal(o))
		}
		return func() {}
	}}
	hostLost = hostFault{"host lost", func(l *locker, h *testbed.Host) func() {
		l.must(h.LinkDown())
		do(l.t, h.Crash)
		return func() {
			do(l.t, func(ctx context.Context) error { return errors.Join(h.LinkUp(), h.Boot(ctx)) })
		}
	}}
)

// locker controls the exclusive service "db", whose tasks run webapp.Hold to lock a shared file.
type locker struct {
	t   *testing.T
	bed *testbed.Bed
	dir string
}

// lockHolder is a task that acquired the lock on the shared file.
type lockHolder struct {
	on   *testbed.Host
	task string
}

func newLocker(t *testing.T, bed *testbed.Bed, flags ...string) *locker {
	l := &locker{t, bed, t.TempDir()}
	create(t, bed.Host(0), slices.Concat(flags, []string{
		"--name", "db", "--label", "shoal.exclusive=true", "--mount", "type=bind,source=" + l.dir + ",target=/shared",
		"--label", "shoal.no-home=/shared",
		"--env", "TASK={{.Node.Hostname}} {{.Task.ID}}", testbed.WebV1, "webapp", "hold", "/shared",
	})...)
	return l
}

// suffer injects a fault on the host that holds the file lock, and repairs the fault once another task has
// acquired the lock. It returns how long the failover took.
func (l *locker) suffer(f hostFault) time.Duration {
	was, begin := l.holder(), time.Now()
	mend := f.begin(l, was.on)
	l.must(testbed.Poll(l.t.Context(), patience, func() error {
		if l.holder() == was {
			return fmt.Errorf("%s: task %s on %s is still the last that had the lock", f.name, was.task, was.on.Name)
		}
		return nil
	}))
	took := time.Since(begin)
	l.t.Logf("%s: %s, next task after %s", was.on.Name, f.name, took.Round(100*time.Millisecond))
	mend()
	// Wait until all managers have recovered, so that the next fault does not break the quorum.
	testbed.Eventually(l.t, patience, func() error {
		all, err := roles(was.on)
		for name, role := range all {
			if role != "Ready Leader" && role != "Ready Reachable" {
				return fmt.Errorf("%s is %s", name, role)
			}
		}
		return err
	})
	return took
}

func (l *locker) log() []string {
	text, err := os.ReadFile(filepath.Join(l.dir, "log"))
	if !errors.Is(err, fs.ErrNotExist) {
		l.must(err)
	}
	return lines(string(text))
}

// holders returns the tasks that have held the file lock. It fails the test if any task found the file
// already locked.
func (l *locker) holders() (all []lockHolder) {
	for _, line := range l.log() {
		switch f := strings.Fields(line); f[0] {
		case webapp.HoldRefused:
			l.t.Fatalf("two tasks ran at once:\n%s", strings.Join(l.log(), "\n"))
		case webapp.HoldLocked:
			h, err := l.bed.Lookup(f[1])
			l.must(err)
			all = append(all, lockHolder{h, f[2]})
		}
	}
	return all
}

// holder returns the task that most recently acquired the file lock. If no task has acquired the lock yet,
// holder waits.
func (l *locker) holder() (last lockHolder) {
	testbed.Eventually(l.t, patience, func() error {
		all := l.holders()
		if len(all) == 0 {
			return errNotYet
		}
		last = all[len(all)-1]
		return nil
	})
	return last
}

// free returns an error while a task holds the file lock. It briefly acquires the lock itself, so do not call
// it when a task is about to start.
func (l *locker) free() error {
	f, err := os.Open(filepath.Join(l.dir, "lock"))
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
}

func (l *locker) other(than *testbed.Host) *testbed.Host {
	return l.bed.Host((slices.Index(l.bed.Hosts(), than) + 1) % len(l.bed.Hosts()))
}

// signal sends a signal to a process on a test host, and returns the PID of that process.
func (l *locker) signal(find func() (int, error), sig unix.Signal) (pid int) {
	testbed.Eventually(l.t, patience, func() (err error) { pid, err = find(); return err })
	l.must(unix.Kill(pid, sig))
	return pid
}

func (l *locker) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}
