package console

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestReadableDifference(t *testing.T) {
	change := func(field, old, next string) api.Difference { return api.Difference{Field: field, Old: old, New: next} }
	pinned, built := "web:1@sha256:"+strings.Repeat("a", 64), "web:1@local+sha256:"+strings.Repeat("b", 64)
	for d, want := range map[api.Difference]api.Difference{
		change("deploy.replicas", "3", "4"):                           change("deploy.replicas", "3", "4"),
		change("environment.A", "b > c", "d"):                         change("environment.A", "b > c", "d"),
		change("environment[0]", "A=1", "B=2"):                        change("environment[0]", maskedValue, maskedValue),
		change("environment.DB_PASSWORD", "old", "new"):               change("environment.DB_PASSWORD", maskedValue, maskedValue),
		change("environment.DB", "postgres://app:hunter2@db/app", ""): change("environment.DB", maskedValue, ""),
		change("image", pinned, built):                                change("image", "web:1@aaaaaaa", "web:1@bbbbbbb"),
	} {
		if got := readableDifference(d); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
