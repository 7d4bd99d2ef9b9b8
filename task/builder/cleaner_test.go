package builder

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func (r *rig) BuildCache(context.Context) ([]CacheRecord, error) { return slices.Clone(r.records), nil }

func (r *rig) PruneBuildCache(_ context.Context, ids []string) error {
	r.records = slices.DeleteFunc(r.records, func(record CacheRecord) bool { return slices.Contains(ids, record.ID) })
	return nil
}

func TestPlanPrune(t *testing.T) {
	at := func(minute int64) time.Time { return time.Unix(60*minute, 0) }
	builds := []pastBuild{{Stack: "gone", Start: at(10), End: at(19)}, {Stack: "shop", Start: at(30), End: at(39)}}
	record := func(id string, created, used int64, parents ...string) CacheRecord {
		return CacheRecord{ID: id, Size: 1, Created: at(created), LastUsed: at(used), Parents: parents}
	}
	for name, c := range map[string]struct {
		records []CacheRecord
		limit   int64
		want    string
	}{
		"a removed stack, children first": {[]CacheRecord{record("a", 11, 11), record("b", 12, 12, "a"), record("c", 31, 31)}, 9, "b a"},
		"shared with another stack":       {[]CacheRecord{record("a", 11, 31), record("b", 12, 12), record("c", 32, 32, "b")}, 9, ""},
		"created or used by the user":     {[]CacheRecord{record("a", 5, 11), record("b", 11, 25)}, 0, ""},
		"the base of the user's build":    {[]CacheRecord{record("a", 11, 11), record("b", 12, 12, "a"), record("c", 25, 25, "b")}, 0, ""},
		"over the limit":                  {[]CacheRecord{record("a", 31, 31), record("b", 32, 32), record("c", 33, 33, "a")}, 2, "b"},
		"in use":                          {[]CacheRecord{{ID: "a", InUse: true, Created: at(11), LastUsed: at(11)}}, 0, ""},
	} {
		if got := strings.Join(planPrune(c.records, builds, map[string]bool{"gone": true}, c.limit), " "); got != c.want {
			t.Errorf("%s: removes %q, want %q", name, got, c.want)
		}
	}
}

func TestBuildDataIsRemovedWithItsStack(t *testing.T) {
	r := newRig(t, map[string]string{"a": "text"})
	r.build("shop")
	built := r.history.list()[0].End
	r.records = []CacheRecord{{ID: "layer", Created: built, LastUsed: built}}

	var missing []string
	var leaderError error
	cfg := r.cleaner.cfg
	cfg.Metered = func() bool { return false }
	cfg.EngineDisk = func(context.Context) (api.FileSystem, error) { return api.FileSystem{}, nil }
	cfg.MissingStacks = func(context.Context, []string) ([]string, error) { return missing, leaderError }
	r.Builder = New(cfg) // The daemon restarts.
	now := built
	expect := func(when string, rounds int, kept bool) {
		t.Helper()
		for range rounds {
			now = now.Add(cleanInterval)
			r.cleaner.clean(t.Context(), now)
		}
		has := []bool{!r.LastUsed("shop", "web").IsZero(), len(r.records) > 0, len(r.history.list()) > 0}
		if slices.Contains(has, !kept) {
			t.Fatalf("%s: context, cache and history exist: %v, want %v", when, has, kept)
		}
	}
	missing = []string{"shop"}
	expect("during the first deployment", 5, true)
	missing = nil
	expect("while the stack exists", 5, true)
	missing, leaderError = []string{"shop"}, errors.New("no leader")
	expect("without a leader", 5, true)
	leaderError = nil
	expect("right after the removal", 1, true)
	expect("one round later", 1, false)
}
