// Package matrix is the area of the simulation that plays every operation on an app with every setting of that app. The
// tables are in operations.go, settings.go, refusals.go and questions*.go. The checker "matrix" asks what the app's owner
// would ask: did the command end, was its exit code true, and does one release of the app serve all of its data?
package matrix

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

const (
	checker    = "matrix"
	cellAction = "matrix-cell"
	// RefusedValue is the value of a story's result that has the reason for an accepted refusal.
	RefusedValue = "refused"
)

// New returns the area for one story.
func New() play.Area {
	l := newLedger()
	do := func(r *play.Run, args story.Args) {
		if err := playCell(r, l, args); err != nil {
			r.Violationf(checker, "%v", err)
		}
	}
	return play.Area{
		Name:    "matrix",
		Actions: []play.Action{{Name: cellAction, Do: do}},
		Watch:   func(r *play.Run) { r.Hooks.Engine = append(r.Hooks.Engine, l.observe) },
	}
}

// IsCell reports whether a story is a cell of the matrix.
func IsCell(s story.Story) bool {
	return slices.ContainsFunc(s.Steps, func(step story.Step) bool { return step.Action == cellAction })
}

func playCell(r *play.Run, l *ledger, args story.Args) error {
	all := slices.Concat(operations, questionOperations())
	i := slices.IndexFunc(all, func(o operation) bool { return o.name == args.Get("operation") })
	if i < 0 {
		return fmt.Errorf("there is no operation %q", args.Get("operation"))
	}
	p, err := newProject(append(strings.Split(args.Get("settings"), ","), all[i].needs...))
	if err != nil {
		return err
	}
	if all[i].prepare != nil {
		all[i].prepare(p)
	}
	t := &trial{Run: r, project: p, ledger: l, passwords: map[string]string{}}
	t.setUp()
	if t.err != nil {
		return fmt.Errorf("before the operation: %w", t.err)
	}

	r.Tracef("--- the operation begins")
	all[i].do(t)
	if expected, ok := findRefusal(args.Get("operation"), args.Get("settings")); ok {
		t.acceptRefusal(expected)
	}
	if t.err != nil {
		return t.err
	}

	// New containers show that the data is in its place, and that the operation has left nothing behind that blocks.
	r.Tracef("--- the next release is deployed")
	t.deploy(t.newRelease())
	if t.err != nil {
		return fmt.Errorf("in the next deployment: %w", t.err)
	}
	return nil
}

// acceptRefusal requires that the operation was refused as the table says, and that the refusal has not harmed the app.
func (t *trial) acceptRefusal(expected refusal) {
	var failed commandError
	switch {
	case t.err == nil:
		t.failf("the operation is no longer refused: remove the cell from the table of refusals")
	case errors.As(t.err, &failed) && strings.Contains(failed.Stderr, expected.message):
		t.err = nil
		t.SetValue(RefusedValue, expected.reason)
		if strings.Contains(failed.Stderr, "To undo that: shoal node update --availability active") {
			t.setAvailability("active", t.home)
			t.awaitAnswer(production, t.deployed)
		}
		t.expectServing(production, t.deployed)
	}
}
