package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// levelsProject has three levels of dependencies. Its arguments are the fields of each service, and the condition for which a
// dependent service waits.
const levelsProject = `services:
  db: {%[1]s}
  api: {%[1]s, depends_on: {db: {condition: %[2]s}}}
  web: {%[1]s, depends_on: {api: {condition: %[2]s}}}
`

// composeStep is one command of an experiment. Only the steps with a column are timed.
type composeStep struct{ column, args string }

// levelsTrial runs commands on one variant of levelsProject.
type levelsTrial struct {
	name, fields, condition string
	steps                   []composeStep
}

func levelsTrials() []levelsTrial {
	up, down := composeStep{args: "up --detach --wait"}, composeStep{args: "down"}
	return []levelsTrial{
		{
			name: "checked", fields: ", healthcheck: {test: [CMD, webapp, healthcheck]}", condition: "service_healthy",
			steps: []composeStep{{"ms for up, with checks", up.args}, down},
		},
		{
			name: "deaf", fields: ", command: [sleep, '100000']", condition: "service_started",
			steps: []composeStep{up, {"down, ignoring SIGTERM", down.args}},
		},
		{
			name: "plain", condition: "service_started",
			steps: []composeStep{
				up,
				{args: "stop"},
				{"start", "start"},
				{"restart", "restart"},
				down,
				{"run after down", "run --rm -T web sleep 0"},
				down,
			},
		},
	}
}

// levels compares the everyday commands of a Compose project with those of Docker Compose on the same engine. The health
// checks have Docker's default interval.
func levels(ctx context.Context, l *lab) error {
	compose, err := filepath.Abs(l.composePath)
	if l.composePath == "" || err != nil {
		return errors.New(`name the program of Docker Compose with -compose, or run "make bench-compose"`)
	}
	dir, err := os.MkdirTemp("", "shoal-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	subjects := []*subject{
		{name: "Docker Compose", measure: timeLevels(l.shoal, filepath.Join(dir, "docker"), "env", "DOCKER_HOST=unix:///run/docker.sock", compose)},
		{name: "shoal compose", measure: timeLevels(l.shoal, filepath.Join(dir, "shoal"), l.shoal.ShoalBinary(), "compose")},
	}
	// A warm-up round would mostly wait for Docker Compose's health checks.
	if err := countTurns(ctx, l.rounds, subjects); err != nil {
		return err
	}
	var columns []string
	for _, trial := range levelsTrials() {
		for _, step := range trial.steps {
			if step.column != "" {
				columns = append(columns, step.column)
			}
		}
	}
	printTable(os.Stdout, fmt.Sprintf("A Compose project with three levels (%d rounds)", l.rounds), columns, subjects)
	return nil
}

// timeLevels returns the measurement of one tool. Its projects are in folders whose paths begin with prefix.
func timeLevels(h *testbed.Host, prefix string, tool ...string) measurement {
	return func(ctx context.Context) (times []float64, err error) {
		for _, trial := range levelsTrials() {
			dir := prefix + "-" + trial.name
			text := fmt.Sprintf(levelsProject, fmt.Sprintf("image: %q%s", testbed.WebV1, trial.fields), trial.condition)
			if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o644)); err != nil {
				return nil, err
			}
			for _, step := range trial.steps {
				begin := time.Now()
				if err := h.Run(ctx, slices.Concat([]string{"env", "--chdir", dir}, tool, strings.Fields(step.args))...).Err(); err != nil {
					return nil, err
				}
				if step.column != "" {
					times = append(times, since(begin))
				}
			}
		}
		return times, nil
	}
}
