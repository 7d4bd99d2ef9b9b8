package comparecompose

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// agreeTimeout is how long after a command the application may still see something else than with Docker Compose.
// Other nodes learn about a change slightly later than the manager.
const agreeTimeout = time.Minute

// fixedSeeds are the sequences whose recordings are in testdata.
var fixedSeeds = []int{15, 22, 42, 53}

//go:embed testdata/*.json
var testdata embed.FS

// Replay runs a few sequences on a cluster, and compares them with recordings of Docker Compose. The first host must be
// a manager, and the client host must not run a registry.
func Replay(t *testing.T, bed *testbed.Bed) {
	recordings, err := fs.Sub(testdata, "testdata")
	must(t, err)
	e := startShoal(t, bed)
	forEach(t, fixedSeeds, len(fixedSeeds), func(t *testing.T, s sequence) {
		expected, err := readRecording(recordings, s)
		must(t, err)
		_, err = e.compare(t.Context(), s, expected)
		must(t, err)
	})
}

// forEach runs a subtest for each seed, several at a time. Unlike t.Parallel, it does not take the slots of other tests.
func forEach(t *testing.T, seeds []int, parallel int, test func(*testing.T, sequence)) {
	var group errgroup.Group
	group.SetLimit(parallel)
	for _, seed := range seeds {
		group.Go(func() error {
			s := generate(seed)
			t.Run(s.Project, func(t *testing.T) { test(t, s) })
			return nil
		})
	}
	must(t, group.Wait())
}

// startShoal prepares a cluster for sequences. The projects' folders are on the client host, so nodes cannot see them.
func startShoal(t *testing.T, bed *testbed.Bed) *environment {
	t.Helper()
	manager := bed.Host(0)
	e := &environment{bed: bed, user: bed.Client(), socket: manager.Socket()}
	e.commandLine = func(args []string) []string { return append([]string{manager.ShoalBinary()}, args...) }
	e.start(t)
	return e
}

// compare runs a sequence with shoal, and returns the intended differences that it has met. At the first difference
// that is not intended, it returns an error that tells how to reproduce it.
func (e *environment) compare(ctx context.Context, s sequence, expected recording) (intended []string, err error) {
	var story strings.Builder
	c := comparison{steps: s.Steps}
	for i, recorded := range expected.Steps {
		c.index, c.compose, c.shoal = i, append(c.compose, recorded.Facts), append(c.shoal, nil)
		fmt.Fprintf(&story, "step %d\n%s", i+1, s.describe(i))
		result, met, err := e.compareStep(ctx, s, c)
		if err != nil {
			fmt.Fprintf(&story, "%s\n", lastLines(result.Stdout+result.Stderr, 25))
			if recorded.Error != "" {
				fmt.Fprintf(&story, "Docker Compose printed: %s\n", recorded.Error)
			}
			e.cleanUp(ctx, s)
			return intended, fmt.Errorf("to repeat this: make compare-compose SEEDS=%d\n%s%w", s.Seed, &story, err)
		}
		intended = append(intended, met...)
	}
	return sortedSet(intended), nil
}

// compareStep runs a step, and observes the project until only intended differences are left. It stores the
// observation in the comparison.
func (e *environment) compareStep(ctx context.Context, s sequence, c comparison) (testbed.Result, []string, error) {
	var confirmed []string
	result, ofCommand, err := e.perform(ctx, s, c.step())
	if err == nil && result.Code == 1 && strings.Contains(result.Stderr, "repeat the command with --yes") {
		confirmed = []string{riskyChanges}
		result, ofCommand, err = e.perform(ctx, s, c.step().confirmed())
	}
	if err != nil {
		return result, nil, err
	}
	end := time.Now().Add(agreeTimeout)
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		now := e.collector.snapshot(s.Project)
		observed, err := e.observe(ctx, s, now)
		if err == nil {
			maps.Copy(observed, ofCommand)
			c.shoal[c.index] = observed
			intended, unexplained := c.evaluate()
			if len(unexplained) == 0 {
				return result, append(intended, confirmed...), e.finishStep(s, c.index, now)
			}
			err = errors.New(strings.Join(unexplained, "\n"))
		}
		if time.Now().After(end) {
			return result, nil, err
		}
		time.Sleep(pause)
	}
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
