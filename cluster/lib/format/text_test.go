package format

import (
	"slices"
	"testing"
)

func TestNaturally(t *testing.T) {
	got := []string{"web.10", "web.2", "web", "db.1", "web.1a", "web.1"}
	slices.SortStableFunc(got, Naturally)
	if want := []string{"db.1", "web", "web.1", "web.1a", "web.2", "web.10"}; !slices.Equal(got, want) {
		t.Error(got)
	}
}
