// Package runner builds the simulation and plays each story in a child process.
//
// A story needs a process of its own for three reasons: the virtual clock of the Go runtime (the faketime build
// tag) belongs to a whole process, a panic in a daemon must not end the other stories, and new namespaces keep
// the daemons away from the machine's network and sockets. The package works only on Linux.
package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// The runner reports these checkers when the child process does not deliver a result.
const (
	// Crash is a panic or a fatal error of the Go runtime.
	Crash = "crash"
	// Hang is a child process that exceeded its CPU limit or stopped making progress.
	Hang = "hang"
	// Exit is any other exit without a result, for example because the story is invalid.
	Exit = "exit"
)

// MutantVariable is the environment variable that names the mutant to switch on.
const MutantVariable = "SHOAL_MUTANT"

// The defaults of the limits of a Runner.
const (
	DefaultCPULimit   = time.Minute
	DefaultStallLimit = 30 * time.Second
)

// Runner plays stories. It is safe for concurrent use.
type Runner struct {
	// Binary is the file that Build wrote.
	Binary string
	// CPULimit is the CPU time that one story may use. Wall time would depend on the load of the machine.
	CPULimit time.Duration
	// StallLimit is the real time for which a child process may be idle. In virtual time, a process is idle only
	// if a goroutine is blocked in a system call.
	StallLimit time.Duration
}

// Request says what to play.
type Request struct {
	// Story is the text of a story. If it is empty, the story is generated from Seed and Theme.
	Story string
	Seed  uint64
	Theme string
	// Log is the level of the daemons' logs in the trace. If it is empty, the trace has no logs.
	Log string
	// Mutant is the name of the mutant to switch on, if the binary was built with mutants.
	Mutant string
}

// Outcome is the result of a story, and what the runner observed of the child process.
type Outcome struct {
	story.Result
	CPU time.Duration
	// Output is what the child process wrote to standard output and standard error.
	Output string
}

// Run plays one story. A child process that crashes, hangs or exits without a result is a violation in the
// outcome. An error means that the story could not be started, or that ctx was canceled.
func (r Runner) Run(ctx context.Context, request Request) (Outcome, error) {
	ended, err := r.start(ctx, request)
	if err != nil {
		return Outcome{}, err
	}
	outcome := Outcome{CPU: ended.cpu, Output: ended.output}
	if ended.state.Success() && json.Unmarshal(ended.result, &outcome.Result) == nil {
		return outcome, nil
	}
	outcome.Result = story.Result{Story: request.Story, Violations: []story.Violation{diagnose(ended)}}
	if request.Story == "" {
		outcome.Story, err = r.Generate(ctx, request.Seed, request.Theme)
	}
	return outcome, err
}

// Generate returns the text of the story of a seed, without playing the story.
func (r Runner) Generate(ctx context.Context, seed uint64, theme string) (string, error) {
	// The limits for playing may be so low that they would also end this process.
	ended, err := Runner{Binary: r.Binary}.start(ctx, Request{Seed: seed, Theme: theme}, "-print")
	if err != nil {
		return "", err
	}
	var result story.Result
	if !ended.state.Success() || json.Unmarshal(ended.result, &result) != nil {
		return "", fmt.Errorf("generate the story of seed %d: %s", seed, diagnose(ended).Message)
	}
	return result.Story, nil
}

// start prepares the files and arguments of a child process, and runs the process to its end.
func (r Runner) start(ctx context.Context, request Request, extraArgs ...string) (endedChild, error) {
	// The names are short because the directory holds Unix sockets, whose paths are limited to 107 bytes.
	temp, err := os.MkdirTemp("", "sim")
	if err != nil {
		return endedChild{}, err
	}
	defer os.RemoveAll(temp)
	dir := filepath.Join(temp, "d")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return endedChild{}, err
	}

	args := []string{"-dir", dir, "-now", strconv.FormatInt(time.Now().Unix(), 10)}
	if request.Log != "" {
		args = append(args, "-log", request.Log)
	}
	if request.Story != "" {
		// The file is outside dir, because the child process mounts a file system on dir.
		file := filepath.Join(temp, "story")
		if err := os.WriteFile(file, []byte(request.Story), 0o600); err != nil {
			return endedChild{}, err
		}
		args = append(args, "-story", file)
	} else {
		args = append(args, "-seed", strconv.FormatUint(request.Seed, 10))
		if request.Theme != "" {
			args = append(args, "-theme", request.Theme)
		}
	}
	return r.runChild(ctx, append(args, extraArgs...), environment(request.Mutant))
}

// environment inherits only PATH, so that no proxy, DOCKER_HOST or credential of the user affects a story.
func environment(mutant string) []string {
	return []string{
		"PATH=" + os.Getenv("PATH"),
		"GOMAXPROCS=1",
		// The process is short-lived, so it trades memory for fewer garbage collections. A still larger heap costs
		// more in page faults than it saves. Stacks that were shrunk would only grow again.
		"GOGC=200",
		"GODEBUG=gcshrinkstackoff=1",
		"GOMEMLIMIT=1GiB",
		MutantVariable + "=" + mutant,
	}
}
