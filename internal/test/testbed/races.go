package testbed

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
)

// raceReports is the start of the names of the files in a host's log directory that have the race detector's reports.
const raceReports = "race"

// raceSettings returns the environment variable for programs that were built with the race detector. Each process writes its
// reports to a file, so that those of helper processes and killed daemons are found, too. Without atexit_sleep_ms, every
// command would wait a second before it exits.
func (h *Host) raceSettings() string {
	return "GORACE=atexit_sleep_ms=0 log_path=" + filepath.Join(h.LogDir(), raceReports)
}

// HasRaceDetector reports whether the host's shoal binary was built with the race detector.
func (h *Host) HasRaceDetector() bool {
	info, err := buildinfo.ReadFile(h.ShoalBinary())
	return err == nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// failOnRaces fails the test if the race detector has reported anything on one of the hosts.
func (b *Bed) failOnRaces(t testing.TB) {
	for _, h := range append([]*Host{b.client}, b.hosts...) {
		files, err := filepath.Glob(filepath.Join(h.LogDir(), raceReports+".*"))
		if err != nil {
			t.Error(err)
		}
		for _, file := range files {
			report, err := os.ReadFile(file)
			if err != nil {
				t.Error(err)
			}
			t.Errorf("data race on %s:\n%s", h.Name, report)
		}
	}
}
