package compose

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestTailAppliesToEachReplica(t *testing.T) {
	lines := []api.LogLine{
		{Task: "web.1", TaskID: "old", Text: "a"},
		{Task: "db.1", TaskID: "db", Text: "b"},
		{Task: "web.1", TaskID: "old", Text: "c"},
		{Task: "web.1", Stream: api.LogGap, Text: "gap"},
		{Task: "web.2", TaskID: "second", Text: "d"},
		{Task: "web.1", TaskID: "new", Text: "e"},
	}
	var got []string
	for _, line := range lastOfEachReplica(lines, 2) {
		got = append(got, line.Text)
	}
	if want := []string{"b", "c", "gap", "d", "e"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
