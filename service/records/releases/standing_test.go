package releases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// play stores one release for each word of a story, a minute apart. The word "later" lets a day pass.
func play(t *testing.T, story string) *store.Store {
	t.Helper()
	s, now := store.New(), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for word := range strings.FieldsSeq(story) {
		if word == "later" {
			now = now.Add(24 * time.Hour)
			continue
		}
		now = now.Add(time.Minute)
		earlier := Of(s.View(), "shop")
		r := api.Release{Number: uint64(len(earlier) + 1), Type: api.ReleaseOfFiles, Time: now, Result: api.ReleaseSucceeded}
		verb, to, _ := strings.Cut(word, ":")
		if to != "" {
			r.Type, r.RollbackTo = api.ReleaseOfRollback, uint64(to[0]-'0')
		}
		switch verb {
		case "fail":
			r.Result = api.ReleaseFailed
		case "undone": // The cluster has rolled back each service.
			r.Result = api.ReleaseRolledBack
		case "revert":
			r.Result, r.Reverts, r.RollbackTo = api.ReleaseRolledBack, "failed", r.Number-2
		case "data":
			r.WithData = true
		case "cut":
			r.Result = api.ReleaseUnfinished
		case "scale":
			r.Type = api.ReleaseOfScaling
		case "edit":
			r.Type = api.ReleaseOfOutside
		case "run":
			r.Type = api.ReleaseOfOneOff
		}
		r.SameAs = SameAs(earlier, r, verb == "undone")
		put(t, s, &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: r})
	}
	return s
}

func put(t *testing.T, s *store.Store, r *api.StoredRelease) {
	t.Helper()
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return Put(tx, r) }); err != nil {
		t.Fatal(err)
	}
}

func describe(s *store.Store) string {
	last := Last(s.View(), "shop")
	text := fmt.Sprintf("runs %d, good %d, undo %d", last.Running(), last.Standing.Good, last.Standing.Undo)
	if last.Standing.HasFailed {
		text += ", failed"
	}
	if last.Standing.IsAmbiguous {
		text += ", ambiguous"
	}
	return text
}

func TestStanding(t *testing.T) {
	for story, want := range map[string]string{
		"ok":           "runs 1, good 1, undo 0",
		"fail fail":    "runs 2, good 0, undo 0, failed",
		"ok ok":        "runs 2, good 2, undo 1",
		"ok ok scale":  "runs 3, good 3, undo 1",
		"ok ok run":    "runs 3, good 2, undo 1",
		"ok run fail":  "runs 3, good 1, undo 1, failed",
		"ok ok edit":   "runs 3, good 3, undo 2",
		"ok scale ok":  "runs 3, good 3, undo 2",
		"ok ok cut:1":  "runs 3, good 1, undo 1, failed",
		"ok ok fail:1": "runs 3, good 2, undo 1, failed",

		"ok fail revert":                         "runs 1, good 1, undo 1, failed",
		"ok fail revert fail revert fail revert": "runs 1, good 1, undo 1, failed",
		"ok undone undone undone":                "runs 1, good 1, undo 1, failed",
		"ok fail later fail":                     "runs 3, good 1, undo 1, failed, ambiguous",
		"ok fail later ok":                       "runs 3, good 3, undo 1, ambiguous",
		"ok fail revert later ok":                "runs 4, good 4, undo 3",
		"ok fail revert later fail revert":       "runs 1, good 1, undo 1, failed, ambiguous",
		"ok fail revert edit":                    "runs 4, good 4, undo 1, ambiguous",
		"ok fail revert edit fail":               "runs 5, good 4, undo 1, failed",
		"ok fail revert ok":                      "runs 4, good 4, undo 3",
		"ok fail revert ok fail":                 "runs 5, good 4, undo 4, failed",
		"ok fail ok":                             "runs 3, good 3, undo 1",

		"ok ok fail back:2":             "runs 4, good 4, undo 2",
		"ok ok fail back:2 fail back:4": "runs 6, good 6, undo 2",
		"ok ok back:1":                  "runs 3, good 3, undo 1",
		"ok ok ok back:2":               "runs 4, good 4, undo 2, ambiguous",
		"ok ok ok back:2 fail":          "runs 5, good 4, undo 2, failed",
		"ok ok later back:1 fail":       "runs 4, good 3, undo 1, failed, ambiguous",
		"ok ok ok back:1":               "runs 4, good 4, undo 1, ambiguous",
		"ok ok ok data:2":               "runs 4, good 4, undo 1",
		"ok fail data:1 fail":           "runs 4, good 3, undo 3, failed",
	} {
		if got := describe(play(t, story)); got != want {
			t.Errorf("%s: %s, want %s", story, got, want)
		}
	}
}

func TestLateFailureChangesLaterStandings(t *testing.T) {
	s := play(t, "ok fail revert ok run")
	fix := *Find(Of(s.View(), "shop"), 4)
	fix.Result = api.ReleaseFailed
	put(t, s, &fix)
	if got, want := describe(s), "runs 5, good 1, undo 1, failed"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
