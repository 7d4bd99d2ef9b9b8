package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

func TestRehearsalDoesNotReplaceTheBackupsOfAVolume(t *testing.T) {
	ctx := t.Context()
	store, err := target.Open(ctx, target.Config{URL: t.TempDir()})
	must(t, err)
	openAs := func(h backuprules.History) *Repository {
		options := Options{Volume: "db", Passphrase: secret.New("key"), RandomKey: true, ClusterID: h.ClusterID, History: h}
		options.Write = h.ClusterID == "one"
		r, err := Open(ctx, store, options)
		must(t, err)
		return r
	}
	var removed []string
	save := func(r *Repository) string {
		s, err := r.Save(ctx, nil, nil, nil)
		must(t, err)
		done, err := r.Prune(ctx, 1)
		must(t, err)
		removed = append(removed, done.Snapshots...)
		return s.ID
	}
	original := openAs(backuprules.History{ClusterID: "one"})
	first := save(original)
	rehearsal := openAs(backuprules.History{ClusterID: "one", RestoredAt: []time.Time{time.Now()}})
	second, ofOriginal, ofRehearsal := save(rehearsal), save(original), save(rehearsal)
	if diff := cmp.Diff([]string{first, second}, removed); diff != "" {
		t.Errorf("removed snapshots (-want +got):\n%s", diff)
	}
	for r, want := range map[*Repository]string{original: ofOriginal, rehearsal: ofRehearsal, openAs(backuprules.History{}): ofRehearsal} {
		if got, _, err := r.Verify(ctx, Latest, ReadOptions{}); err != nil || got.ID != want {
			t.Errorf("history %+v reads snapshot %q, want %s: %v", r.options.History, got.ID, want, err)
		}
	}
	_, _, err = openAs(backuprules.History{ClusterID: "two"}).Verify(ctx, Latest, ReadOptions{})
	if err == nil || !strings.Contains(err.Error(), ofOriginal) {
		t.Errorf("a new cluster is not asked to choose: %v", err)
	}
}
