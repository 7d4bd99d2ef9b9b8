package backup

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// continuousTarget has a full backup of the volume db, and moments whose snapshots are only names.
type continuousTarget struct {
	t               *testing.T
	store           *memory
	catalog         *Repository
	scheduled, full Snapshot
	last            moments.Moment
}

func describeData(t *testing.T, data savedData) []byte {
	raw, err := json.Marshal(map[string]any{"Data": []savedData{data}})
	must(t, err)
	return raw
}

func newContinuousTarget(t *testing.T) *continuousTarget {
	c := &continuousTarget{t: t, store: newMemory()}
	options := testOptions
	options.Volume = CatalogName
	c.catalog = open(t, folder{c.store, ClusterFolder}, options)
	options.Volume, options.Passphrase, options.RandomKey = "db", c.catalog.DataKey(), true
	c.scheduled, _ = backUp(t, open(t, folder{c.store, ClusterFolder}, options), t.TempDir())
	labels := map[string]string{ContentsLabel: string(describeData(t, savedData{Name: "db", Snapshot: c.scheduled.ID}))}
	var err error
	c.full, err = c.catalog.Save(t.Context(), nil, labels, nil)
	must(t, err)
	return c
}

func (c *continuousTarget) at(minutes int) time.Time {
	return c.scheduled.Time.Truncate(time.Second).Add(time.Duration(minutes) * time.Minute)
}

// addMoment stores a moment with the snapshot "at-MINUTES", and returns its ID.
func (c *continuousTarget) addMoment(minutes int, isBehind bool, gaps ...api.TimelineGap) string {
	m := moments.Moment{At: c.at(minutes), History: backuprules.History{ClusterID: "one"}, Timeline: api.Timeline{Span: time.Hour, Gaps: gaps}}
	m.Volumes = map[string]moments.Volume{"db": {Snapshot: fmt.Sprint("at-", minutes), Group: "db"}, "wal": {Group: "db"}, "other": {Group: "other"}}
	data := savedData{Name: "db", At: m.At.Add(-time.Second), IsEarlier: isBehind}
	if isBehind {
		data.At = c.at(-30)
	}
	m.Contents = describeData(c.t, data)
	c.last = m.Follow(c.last)
	must(c.t, c.catalog.SaveMoment(c.t.Context(), c.last))
	return m.ID()
}

func (c *continuousTarget) reader() *Repository {
	return open(c.t, c.store, Options{Volume: "db", Passphrase: testOptions.Passphrase})
}

func (c *continuousTarget) chooses(w Wanted, want string) {
	c.t.Helper()
	if got, err := c.reader().Choose(c.t.Context(), w); err != nil || got.ID != want {
		c.t.Errorf("%+v: got %q and the error %v, want %q", w, got.ID, err, want)
	}
}

func (c *continuousTarget) refuses(w Wanted, text string) {
	c.t.Helper()
	_, err := c.reader().Choose(c.t.Context(), w)
	fails(c.t, err, nil, text)
}

func (c *continuousTarget) lastListed(w Wanted) api.VolumeSnapshot {
	c.t.Helper()
	all, err := c.reader().DescribeWith(c.t.Context(), w)
	must(c.t, err)
	return all[len(all)-1]
}

func TestChooseAmongMoments(t *testing.T) {
	c := newContinuousTarget(t)
	c.chooses(Wanted{}, c.scheduled.ID)
	c.refuses(Wanted{At: c.at(-1)}, "has none up to")
	first, second := c.addMoment(2, false), c.addMoment(4, false)
	newest := c.addMoment(8, false, api.TimelineGap{Volumes: []string{"db"}, From: c.at(5), To: c.at(8)},
		api.TimelineGap{Volumes: []string{"other"}, From: c.at(2), To: c.at(4)})
	c.chooses(Wanted{}, "at-8")
	c.chooses(Wanted{At: c.at(1)}, c.scheduled.ID)
	c.chooses(Wanted{At: c.at(4).Add(-time.Millisecond)}, "at-2")
	c.chooses(Wanted{At: c.at(4)}, "at-4")
	c.chooses(Wanted{ID: first}, "at-2")
	c.chooses(Wanted{ID: c.full.ID}, c.scheduled.ID)
	c.refuses(Wanted{At: c.at(6)}, "accept older data with --backup "+second+", whose data is up to 2m1s older")
	for w, id := range map[Wanted]string{{}: newest, {ID: first}: first, {At: c.at(3)}: first} {
		if got := c.lastListed(w); got.ID != id || got.Moment != id || got.OtherHistory || !slices.Equal(got.With, []string{"wal"}) {
			t.Errorf("%+v: the list ends with %+v, want moment %s with its group", w, got, id)
		}
	}

	nameOf := func(id string) string { return path.Join(ClusterFolder, CatalogName, momentFolder, id) }
	must(t, c.store.Delete(t.Context(), nameOf(second)))
	c.refuses(Wanted{At: c.at(4)}, "moments are missing")
	must(t, c.store.Put(t.Context(), nameOf(newest), []byte("damaged")))
	c.refuses(Wanted{}, "damaged or missing")
	c.refuses(Wanted{ID: newest}, "damaged or missing")
	c.chooses(Wanted{ID: c.scheduled.ID}, c.scheduled.ID)
	if got := c.lastListed(Wanted{}); got.ID != newest || !got.At.IsZero() {
		t.Errorf("the list ends with %+v, want the damaged moment", got)
	}
	must(t, c.store.Delete(t.Context(), nameOf(first)))
	c.refuses(Wanted{}, "damaged or missing")
}

func TestRefusalInAGapSaysHowOldTheDataIs(t *testing.T) {
	c := newContinuousTarget(t)
	gap := api.TimelineGap{Volumes: []string{"db"}, From: c.at(1), To: c.at(6)}
	c.addMoment(2, false)
	c.addMoment(4, true)
	c.addMoment(6, false, gap)
	c.refuses(Wanted{At: c.at(2).Add(14 * time.Second)}, "up to 15s older than that time, and may not fit")
	c.refuses(Wanted{At: c.at(2).Add(15 * time.Second)}, "up to 16s older")
	c.refuses(Wanted{At: c.at(4)}, "--backup "+c.full.ID)
}

func TestMomentThatIsBehindYieldsToANewerBackup(t *testing.T) {
	c := newContinuousTarget(t)
	id := c.addMoment(2, true)
	c.chooses(Wanted{}, c.scheduled.ID)
	c.chooses(Wanted{ID: id}, c.scheduled.ID)
}

func TestChooseBesideOwnBackups(t *testing.T) {
	c := newContinuousTarget(t)
	own, _ := backUp(t, open(t, c.store, testOptions), t.TempDir())
	c.addMoment(-2, false)
	c.chooses(Wanted{}, own.ID)
	c.chooses(Wanted{At: c.at(-1)}, "at--2")
	c.addMoment(2, false)
	c.chooses(Wanted{}, "at-2")
	c.chooses(Wanted{ID: own.ID}, own.ID)

	c = newContinuousTarget(t)
	c.addMoment(2, false)
	options := testOptions
	options.Passphrase = secret.New("another")
	other := open(t, c.store, options)
	backUp(t, other, t.TempDir())
	c.chooses(Wanted{}, "at-2")
	_, err := other.Choose(t.Context(), Wanted{At: c.at(3)})
	fails(t, err, nil, "another passphrase")
}

func TestFullBackupHasOneID(t *testing.T) {
	c := newContinuousTarget(t)
	// An incomplete backup has the snapshot of the previous one.
	incomplete, err := c.catalog.Save(t.Context(), nil, c.full.Labels, nil)
	must(t, err)
	for w, want := range map[Wanted][]string{
		{}:                   {c.full.ID},
		{At: c.at(1)}:        {c.full.ID},
		{ID: c.full.ID}:      {c.full.ID},
		{ID: incomplete.ID}:  {c.full.ID, incomplete.ID},
		{ID: c.scheduled.ID}: {c.full.ID, c.scheduled.ID},
	} {
		all, err := c.reader().DescribeWith(t.Context(), w)
		must(t, err)
		var got []string
		for _, s := range all {
			got = append(got, s.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v: the list has %q, want %q", w, got, want)
		}
		c.chooses(w, c.scheduled.ID)
	}

	for _, id := range []string{c.full.ID, incomplete.ID} {
		must(t, c.store.Put(t.Context(), path.Join(ClusterFolder, CatalogName, snapshotPath(id)), []byte("damaged")))
	}
	if got := c.lastListed(Wanted{}); got.ID != c.scheduled.ID {
		t.Errorf("with a damaged catalog, the list ends with %s, want the snapshot's own ID %s", got.ID, c.scheduled.ID)
	}
}
