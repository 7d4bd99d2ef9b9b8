package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// soakLeastSamples is the number of samples that checkGrowth needs: two rounds in each quarter of the run.
const soakLeastSamples = 56

// soakGauge is a resource whose use must not grow during TestSoak.
type soakGauge struct {
	name string
	// allHosts makes the gauge the sum of all hosts, because tasks and volumes move between them. Other gauges
	// measure only the host whose daemon is never restarted.
	allHosts bool
	// allowed is the growth that is still noise.
	allowed float64
	read    func(h *testbed.Host) (float64, error)
}

var soakGauges = []soakGauge{
	{name: "daemon-MB", allowed: 5, read: ofDaemon(memoryMB)},
	{name: "daemon-fds", allowed: 4, read: ofDaemon(descriptors)},
	{name: "helpers", allHosts: true, read: ofHelpers(func(int) (float64, error) { return 1, nil })},
	{name: "helper-MB", allHosts: true, allowed: 8, read: ofHelpers(memoryMB)},
	{name: "helper-fds", allHosts: true, allowed: 6, read: ofHelpers(descriptors)},
	// Each manager's raft log gets its space one megabyte at a time.
	{name: "data-MB", allHosts: true, allowed: 4, read: dataWithoutLogsMB},
	{name: "containers", allHosts: true, allowed: 2, read: engineFiles("containers/*")},
	{name: "volumes", allHosts: true, allowed: 1, read: engineFiles("volumes/*/_data")},
	// The table and its write-ahead log grow in the volume and in its replica, but by less than a third copy.
	{name: "volume-MB", allHosts: true, allowed: 36, read: func(h *testbed.Host) (float64, error) { return diskMB(engineFile(h, "volumes")) }},
	{name: "interfaces", allHosts: true, allowed: 2, read: ofDaemon(procLines("net/dev"))},
	{name: "mounts", allHosts: true, allowed: 4, read: ofDaemon(procLines("mountinfo"))},
}

// soakSample has a value for each of soakGauges.
type soakSample []float64

// sample reads all gauges, and prints them as a row of a table.
func (s *soak) sample(step string, took time.Duration) {
	const format = "%-8s %7s %-26s %6s %6s %10s %9s"
	header := fmt.Sprintf(format, "clock", "elapsed", "step", "took", "leader", "web-failed", "db-failed")
	leader := "none"
	if h, err := s.leader(); err == nil {
		leader = h.Name
	}
	row := fmt.Sprintf(format, time.Now().Format(time.TimeOnly), time.Since(s.began).Round(time.Second), step,
		took.Round(100*time.Millisecond), leader, fmt.Sprint(s.load.failures(webRequests)), fmt.Sprint(s.load.failures(databaseRequests)))
	var sample soakSample
	for _, g := range soakGauges {
		value, err := s.readGauge(g)
		if err != nil {
			s.t.Errorf("after %s: read %s: %v", step, g.name, err)
			return
		}
		sample = append(sample, value)
		header += " " + g.name
		row += fmt.Sprintf(" %*.4g", len(g.name), value)
	}
	if len(s.samples)%25 == 0 {
		s.t.Log(header)
	}
	s.t.Log(row)
	s.samples = append(s.samples, sample)
}

func (s *soak) readGauge(g soakGauge) (sum float64, err error) {
	if !g.allHosts {
		return g.read(s.survivor)
	}
	for _, h := range s.bed.Hosts() {
		value, err := g.read(h)
		if err != nil {
			return 0, fmt.Errorf("on %s: %w", h.Name, err)
		}
		sum += value
	}
	return sum, nil
}

// checkGrowth compares the last quarter of the run with the second quarter. In the first quarter, histories
// and caches fill up. It compares the lowest values: a leak raises them, but garbage, the leader's role and a
// running transfer do not.
func (s *soak) checkGrowth() {
	n := len(s.samples)
	if n < soakLeastSamples {
		s.t.Logf("growth is not checked: the run has %d samples, and the check needs %d", n, soakLeastSamples)
		return
	}
	var table strings.Builder
	fmt.Fprintf(&table, "%-12s %15s %15s %8s %8s\n", "", "second quarter", "last quarter", "growth", "allowed")
	for i, g := range soakGauges {
		var values []float64
		for _, sample := range s.samples {
			values = append(values, sample[i])
		}
		early, late := values[n/4:n/2], values[n-n/4:]
		growth := slices.Min(late) - slices.Min(early)
		fmt.Fprintf(&table, "%-12s %15s %15s %8.1f %8g\n", g.name, valueRange(early), valueRange(late), growth, g.allowed)
		if growth > g.allowed {
			s.t.Errorf("%s grew from %.4g to %.4g, want at most %g more", g.name, slices.Min(early), slices.Min(late), g.allowed)
		}
	}
	s.t.Logf("resources in %d samples:\n%s", n, &table)
}

func valueRange(values []float64) string {
	return fmt.Sprintf("%.4g-%.4g", slices.Min(values), slices.Max(values))
}

// ofDaemon applies a measurement to a host's daemon.
func ofDaemon(measure func(pid int) (float64, error)) func(*testbed.Host) (float64, error) {
	return func(h *testbed.Host) (float64, error) {
		pid, err := h.ShoalPID()
		if err != nil {
			return 0, err
		}
		return measure(pid)
	}
}

// ofHelpers sums a measurement over the helper processes of a host's daemon, such as the reverse proxy.
func ofHelpers(measure func(pid int) (float64, error)) func(*testbed.Host) (float64, error) {
	return func(h *testbed.Host) (sum float64, err error) {
		pids, err := h.PIDs(func(argv []string) bool { return len(argv) > 2 && argv[1] == "system" })
		if err != nil {
			return 0, err
		}
		for _, pid := range pids {
			value, err := measure(pid)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // A helper may exit at any time.
				return 0, err
			}
			sum += value
		}
		return sum, nil
	}
}

// memoryMB returns the resident memory of a process, without its program code and other mapped files.
func memoryMB(pid int) (float64, error) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, err
	}
	var size, resident, shared int
	_, err = fmt.Sscan(string(statm), &size, &resident, &shared)
	return float64((resident-shared)*os.Getpagesize()) / 1e6, err
}

// descriptors leaves out one descriptor for the log file of each existing container, because tasks move between hosts.
func descriptors(pid int) (float64, error) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	entries, err := os.ReadDir(dir)
	logs := map[string]bool{}
	for _, e := range entries {
		// The target of a removed file ends with "(deleted)".
		if target, _ := os.Readlink(filepath.Join(dir, e.Name())); strings.HasSuffix(target, "-json.log") {
			logs[target] = true
		}
	}
	return float64(len(entries) - len(logs)), err
}

// procLines counts the entries of a table in the /proc directory of a process, including the table's header.
func procLines(name string) func(pid int) (float64, error) {
	return func(pid int) (float64, error) {
		table, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
		return float64(len(lines(string(table)))), err
	}
}

func engineFile(h *testbed.Host, name string) string {
	return filepath.Join(h.Dir(), "var/lib/docker", name)
}

// engineFiles counts the files in the engine's data directory that match a pattern.
func engineFiles(pattern string) func(*testbed.Host) (float64, error) {
	return func(h *testbed.Host) (float64, error) {
		files, err := filepath.Glob(engineFile(h, pattern))
		return float64(len(files)), err
	}
}

// dataWithoutLogsMB returns the disk space of a daemon's data directory. It leaves out the reverse proxy's
// access logs and the logs of tasks, which have fixed limits but need hours or days to reach them under this load.
func dataWithoutLogsMB(h *testbed.Host) (float64, error) {
	all, err := diskMB(h.DataDir())
	if err != nil {
		return 0, err
	}
	accessLogs, err := diskMB(filepath.Join(h.DataDir(), "router/access"))
	if err != nil {
		return 0, err
	}
	taskLogs, err := diskMB(filepath.Join(h.DataDir(), "logs"))
	if errors.Is(err, fs.ErrNotExist) { // No task on this host has written a line yet.
		err = nil
	}
	return all - accessLogs - taskLogs, err
}

// diskMB returns the disk space that a directory tree uses.
func diskMB(dir string) (float64, error) {
	var blocks int64
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			blocks += info.Sys().(*syscall.Stat_t).Blocks
		}
		if path != dir && errors.Is(err, fs.ErrNotExist) { // The file was removed during the walk.
			return nil
		}
		return err
	})
	return float64(blocks) * 512 / 1e6, err
}
