package runner

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Before each jump of the virtual clock, the Go runtime checks its own consistency by visiting all goroutines. With the
// thousands of goroutines of a cluster, that takes a sixth of a story's CPU time. The simulation is built without it.
const (
	goroutineCheck        = "\tgrunning := 0\n\tforEachG("
	skippedGoroutineCheck = "\tgrunning := 1\n\t_ = ("
)

// An idle thread of the runtime does not poll the sockets while another one does. If the kernel has suspended that other
// thread after its poll, the clock jumps although a socket has new data. In the simulation, every idle thread polls.
const (
	onePoller  = "sched.lastpoll.Swap(0) != 0 {"
	allPollers = "(sched.lastpoll.Swap(0) != 0 || faketime != 0) {"
)

// The runtime's monitor thread (sysmon) polls the sockets too, but does not count as running. If the kernel suspends it
// after its poll, the clock jumps past the data that it has found. In the simulation, it does not poll.
const (
	monitorPoll        = "lastpoll+10*1000*1000 < now {"
	skippedMonitorPoll = "lastpoll+10*1000*1000 < now && faketime == 0 {"
)

// addClockOverlay writes an overlay for go build into dir, and returns its file. It has the files of the given overlay,
// which may be "", and the runtime with the changes above. If this Go installation allows no overlay or lacks goroutineCheck,
// addClockOverlay returns the given overlay. Stories are then slower, and can time out on a busy machine. They can also
// time out if the runtime lacks one of the two polling lines, which is not reported.
func addClockOverlay(ctx context.Context, given, dir string) (string, error) {
	output, err := exec.CommandContext(ctx, "go", "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return "", err
	}
	goRoot, moduleCache, _ := strings.Cut(strings.TrimSpace(string(output)), "\n")
	original := filepath.Join(goRoot, "src", "runtime", "proc.go")
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	// A toolchain that the go command has downloaded is in the module cache, where overlays are refused.
	if strings.HasPrefix(goRoot, moduleCache) || strings.Count(string(source), goroutineCheck) != 1 {
		return given, nil
	}
	edited := filepath.Join(dir, "proc.go")
	changes := strings.NewReplacer(goroutineCheck, skippedGoroutineCheck, onePoller, allPollers, monitorPoll, skippedMonitorPoll)
	if err := os.WriteFile(edited, []byte(changes.Replace(string(source))), 0o600); err != nil {
		return "", err
	}

	overlay := struct{ Replace map[string]string }{map[string]string{original: edited}}
	if given != "" {
		data, err := os.ReadFile(given)
		if err != nil {
			return "", err
		}
		if err := json.Unmarshal(data, &overlay); err != nil { // This adds to the map.
			return "", err
		}
	}
	data, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, data, 0o600)
}
