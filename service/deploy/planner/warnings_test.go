package planner

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPreUpdateCommandIsNoWarning(t *testing.T) {
	var preview api.Preview
	preview.SetWarnings([]api.Note{
		{Text: "the command runs", Code: api.ReasonBeforeCommand},
		{Text: "a volume loses its replicas", Code: api.ReasonVolumeWarning},
	})
	want := []string{"a volume loses its replicas"}
	if got := WarningsOf(&preview); !slices.Equal(got, want) {
		t.Errorf("the warnings are %q, want %q", got, want)
	}
}
