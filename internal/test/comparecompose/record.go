package comparecompose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// composeVersion is the version of Docker Compose that tool/go.mod pins.
const composeVersion = "v5.6.1"

// settleTimeout is how long the containers of Docker Compose may take to reach a state that does not change.
const settleTimeout = 3 * time.Minute

// recording is what Docker Compose did in a sequence.
type recording struct {
	Fingerprint string
	Steps       []recordedStep
}

type recordedStep struct {
	// Command is only for readers of the file.
	Command string
	// Error is the last line that a failed command has printed. It is not compared.
	Error string `json:",omitempty"`
	Facts facts
}

func recordingName(seed int) string { return fmt.Sprintf("seed%d.json", seed) }

// readRecording returns the recording of a sequence, or an error if the directory has none that is up to date.
func readRecording(directory fs.FS, s sequence) (r recording, err error) {
	text, err := fs.ReadFile(directory, recordingName(s.Seed))
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("read %s: %w", recordingName(s.Seed), err)
	}
	if r.Fingerprint != s.fingerprint() {
		return r, fmt.Errorf("%s was recorded for another sequence or another version of Docker Compose", recordingName(s.Seed))
	}
	return r, nil
}

func (r recording) write(path string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

// startCompose starts one host on which the given binary of Docker Compose runs sequences.
func startCompose(t *testing.T, binary string) *environment {
	t.Helper()
	// Only hosts that start with shoal get the testbed's faster way to start containers.
	bed := testbed.Start(t, 1, testbed.WithoutImages())
	host := bed.Host(0)
	must(t, host.StopShoal(t.Context()))
	e := &environment{bed: bed, user: host, socket: host.EngineSocket()}
	e.commandLine = func(args []string) []string {
		if args[0] == "compose" {
			return append([]string{"GOGC=400", binary}, args[1:]...)
		}
		return append([]string{"docker"}, args...)
	}
	e.start(t)
	return e
}

// record runs a sequence with Docker Compose.
func (e *environment) record(ctx context.Context, s sequence) (recording, error) {
	r := recording{Fingerprint: s.fingerprint()}
	for i, current := range s.Steps {
		recorded, err := e.recordStep(ctx, s, i)
		if err != nil {
			e.cleanUp(ctx, s)
			return r, fmt.Errorf("step %d, %s: %w", i+1, current.Args, err)
		}
		r.Steps = append(r.Steps, recorded)
	}
	return r, nil
}

func (e *environment) recordStep(ctx context.Context, s sequence, index int) (recordedStep, error) {
	result, observed, err := e.perform(ctx, s, s.Steps[index])
	if err != nil {
		return recordedStep{}, err
	}
	state, processes, err := e.awaitStableState(ctx, s)
	if err != nil {
		return recordedStep{}, err
	}
	maps.Copy(observed, state)
	recorded := recordedStep{Command: fmt.Sprint(s.Steps[index].Args), Facts: observed}
	if result.Code != 0 {
		recorded.Error = lastLines(result.Stderr, 1)
	}
	return recorded, e.finishStep(s, index, processes)
}

// awaitStableState waits until every running container has a connected probe, and two observations in a row are equal.
func (e *environment) awaitStableState(ctx context.Context, s sequence) (facts, activity, error) {
	var previous facts
	for end := time.Now().Add(settleTimeout); ; time.Sleep(100 * time.Millisecond) {
		current, now, err := e.observeIfStarted(ctx, s)
		if err == nil && previous != nil && maps.Equal(previous, current) {
			return current, now, nil
		}
		if time.Now().After(end) {
			return nil, now, errors.Join(errors.New("the project does not reach a stable state"), err)
		}
		previous = current
	}
}

func (e *environment) observeIfStarted(ctx context.Context, s sequence) (facts, activity, error) {
	engine, err := e.user.Engine()
	if err != nil {
		return nil, activity{}, err
	}
	defer func() { _ = engine.Close() }()
	containers, err := engine.ContainerList(ctx, container.ListOptions{Filters: filters.NewArgs(filters.Arg("name", s.Project+"-"))})
	if err != nil {
		return nil, activity{}, err
	}
	now := e.collector.snapshot(s.Project)
	observed, err := e.observe(ctx, s, now)
	if len(containers) != len(now.running) {
		return nil, now, fmt.Errorf("%d containers run, and %d probes are connected", len(containers), len(now.running))
	}
	return observed, now, err
}
