package health

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRollbackCommand(t *testing.T) {
	type history = []api.RevisionSummary
	for name, c := range map[string]struct {
		history history
		want    string
	}{
		"one failed update": {
			history{{Number: 2, From: 1, Current: true, Failed: true}, {Number: 1, Previous: true}},
			"shoal service rollback web",
		},
		"a failed fix": {
			history{{Number: 3, From: 2, Current: true, Failed: true}, {Number: 2, From: 1, Previous: true, Failed: true, Tasks: 1}, {Number: 1}},
			"shoal service rollback --to 1 web",
		},
		"scaled after the failure": {
			history{{Number: 2, From: 1, Current: true, Previous: true, Failed: true}, {Number: 1, Tasks: 1}},
			"shoal service rollback --to 1 web",
		},
		"a revision that was given up": {
			history{{Number: 4, From: 3, Current: true, Failed: true}, {Number: 3, From: 1, Previous: true, Failed: true}, {Number: 2, From: 1}, {Number: 1}},
			"shoal service rollback --to 1 web",
		},
		"a revision that has never run": {
			history{{Number: 3, From: 2, Current: true, Previous: true, Failed: true}, {Number: 2, From: 1}, {Number: 1, Tasks: 2}},
			"shoal service rollback --to 1 web",
		},
		"only failures are stored": {
			history{{Number: 12, From: 11, Current: true, Failed: true}, {Number: 11, From: 10, Previous: true, Failed: true}},
			"",
		},
	} {
		if got := RollbackCommand("web", c.history); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
