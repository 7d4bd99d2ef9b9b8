package backups

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// momentRecords has moments by their IDs.
type momentRecords map[string]moments.Moment

func (r momentRecords) MomentIDs(context.Context) ([]string, error) {
	return slices.Collect(maps.Keys(r)), nil
}

func (r momentRecords) ReadMoment(_ context.Context, id string) (moments.Moment, error) {
	return r[id], nil
}

func backupOfSecond(n int, data ...Data) Backup {
	b := Backup{ID: "scheduled", Data: data}
	b.Header.Saved = second(n)
	return b
}

func TestChooseInHistory(t *testing.T) {
	h, records := backuprules.History{ClusterID: "cluster"}, momentRecords{}
	var last moments.Moment
	for _, n := range []int{100, 110, 200, 300} {
		contents, err := json.Marshal(backupOfSecond(n))
		if err != nil {
			t.Fatal(err)
		}
		timeline := api.Timeline{Span: time.Hour, Gaps: []api.TimelineGap{gapOf("shop", 125, 200, "down"), gapOf("shop", 290, 0, "full")}}
		last = moments.Moment{At: second(n), History: h, Timeline: timeline, Contents: contents}.Follow(last)
		records[last.ID()] = last
	}
	archive := stateArchive{state: stacksWithData(t, "shop", "blog")}
	scheduled := []Backup{backupOfSecond(50), backupOfSecond(140), backupOfSecond(250, Data{At: second(190)}), backupOfSecond(400)}
	for _, c := range []struct {
		name, stack string
		at, want    int
		isRunning   bool
		refusal     string
	}{
		{name: "before all backups", at: 10, refusal: "the oldest backup"},
		{name: "before the timeline", at: 99, want: 50},
		{name: "in the timeline", at: 120, want: 110},
		{name: "in a gap", stack: "shop", at: 180, refusal: "(down); choose a time outside the gap, or accept older data with --at"},
		{name: "in the gap of another stack", stack: "blog", at: 130, want: 110},
		{name: "at a scheduled backup in a gap", stack: "shop", at: 140, want: 140},
		{name: "after a scheduled backup with older data", at: 260, want: 200},
		{name: "in the last gap", at: 350, refusal: "(full)"},
		{name: "after the timeline has ended", at: 900, want: 400},
		{name: "in a gap that goes on", at: 900, isRunning: true, refusal: "(full)"},
	} {
		index, err := moments.Open(t.Context(), records)
		if err != nil {
			t.Fatal(err)
		}
		if c.isRunning {
			index.Expect(h, last.Timeline)
		}
		b, err := chooseInHistory(t.Context(), archive, index, h, scheduled, api.RestoreRequest{Stack: c.stack, At: second(c.at)})
		if !isRefusal(err, c.refusal) || err == nil && !b.At().Equal(second(c.want)) {
			t.Errorf("%s: got the backup of %s and the error %v, want second %d or %q", c.name, b.At(), err, c.want, c.refusal)
		}
	}
}

// stacksWithData returns a state in which each stack has a volume with the stack's name.
func stacksWithData(t *testing.T, stacks ...string) *store.View {
	w := controltest.New(t)
	for _, stack := range stacks {
		var spec swarm.ServiceSpec
		spec.Name = stack + "_db"
		spec.Labels = map[string]string{api.StackLabel: stack}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "db", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: stack, Target: "/data"}}}
		w.Create(spec)
	}
	return w.View()
}

func TestRefusalInAGapSaysHowOldTheDataIs(t *testing.T) {
	h, records := backuprules.History{ClusterID: "cluster"}, momentRecords{}
	blog := Data{Name: "blog", At: second(40), IsEarlier: true}
	lacking := backupOfSecond(200, blog)
	lacking.Absent = []string{"shop"}
	var last moments.Moment
	for _, b := range []Backup{backupOfSecond(100, Data{Name: "shop", At: second(98), IsEarlier: true}, blog), lacking, backupOfSecond(300)} {
		contents, err := json.Marshal(b)
		if err != nil {
			t.Fatal(err)
		}
		timeline := api.Timeline{Span: time.Hour, Gaps: []api.TimelineGap{{From: second(100), To: second(300)}}}
		last = moments.Moment{At: b.At(), History: h, Timeline: timeline, Contents: contents}.Follow(last)
		records[last.ID()] = last
	}
	index, err := moments.Open(t.Context(), records)
	if err != nil {
		t.Fatal(err)
	}
	archive := stateArchive{state: stacksWithData(t, "shop", "blog")}
	scheduled := []Backup{backupOfSecond(150, Data{Name: "shop", At: second(120)}, Data{Name: "blog", At: second(149)})}
	for _, c := range []struct {
		name, stack string
		at, want    int
		refusal     string
	}{
		{name: "recent data that was read separately", stack: "shop", at: 113, refusal: "up to 15s older than that time, and may not fit"},
		{name: "old data in a recent moment", stack: "shop", at: 114, refusal: h.Name() + ", whose data is up to 16s older"},
		{name: "another stack", stack: "blog", at: 101, refusal: "up to 1m1s older"},
		{name: "all stacks", at: 101, refusal: "up to 1m1s older"},
		{name: "recent data in a scheduled backup", stack: "blog", at: 150, want: 150},
		{name: "old data in a recent scheduled backup", stack: "shop", at: 150, refusal: "--at scheduled, whose data is up to 30s older"},
		{name: "data that only a scheduled backup has", stack: "shop", at: 200, refusal: "--at scheduled, whose data is up to 1m20s older"},
	} {
		b, err := chooseInHistory(t.Context(), archive, index, h, scheduled, api.RestoreRequest{Stack: c.stack, At: second(c.at)})
		if !isRefusal(err, c.refusal) || err == nil && !b.At().Equal(second(c.want)) {
			t.Errorf("%s: got the backup of %s and the error %v, want second %d or %q", c.name, b.At(), err, c.want, c.refusal)
		}
	}
	_, err = chooseInHistory(t.Context(), archive, index, h, nil, api.RestoreRequest{Stack: "shop", At: second(200)})
	if !isRefusal(err, "does not have all of the data") {
		t.Errorf("a recent moment without the stack's volume: got the error %v", err)
	}
}

// isRefusal reports whether an error contains a text, or is nil if the text is empty.
func isRefusal(err error, text string) bool {
	if err == nil || text == "" {
		return err == nil && text == ""
	}
	return strings.Contains(err.Error(), text)
}

func TestWithNewerDataReplacesWholeGroupsThatAreBehind(t *testing.T) {
	data := func(name, group string, at int, isEarlier bool) Data {
		return Data{Name: name, Group: group, At: second(at), IsEarlier: isEarlier}
	}
	moment := backupOfSecond(100, data("idle", "idle", 10, false), data("db", "db", 10, true), data("log", "db", 10, false), data("mail", "mail", 60, true))
	moment.Absent = []string{"new", "never"}
	before := slices.Clone(moment.Data)
	got := moment.withNewerData([]Backup{
		backupOfSecond(50, data("idle", "a", 50, false), data("db", "b", 50, false), data("log", "b", 50, false), data("mail", "c", 50, false)),
		backupOfSecond(70, data("new", "d", 70, false)),
		backupOfSecond(101, data("db", "e", 101, false), data("never", "f", 101, false)),
	})
	want := []Data{before[0], before[3], data("db", "b", 50, true), data("log", "b", 50, true), data("new", "d", 70, true)}
	if diff := cmp.Diff(want, got.Data); diff != "" || !slices.Equal(got.Absent, []string{"never"}) {
		t.Errorf("%q is absent, and the data differs: %s", got.Absent, diff)
	}
	if !cmp.Equal(before, moment.Data) {
		t.Error("the moment itself was changed")
	}
}

func TestHasEnded(t *testing.T) {
	const day = 24 * time.Hour
	now := second(0)
	ancestor := backuprules.History{ClusterID: "cluster"}
	restored := func(ago time.Duration) backuprules.History {
		return backuprules.History{ClusterID: "cluster", RestoredAt: []time.Time{now.Add(-ago)}}
	}
	for name, c := range map[string]struct {
		of, own                      backuprules.History
		age                          time.Duration
		isContinuous, takeOver, want bool
		all                          []backuprules.Backup
	}{
		"turned off within the span": {of: ancestor, own: ancestor, age: day},
		"turned off":                 {of: ancestor, own: ancestor, age: 2 * day, want: true},
		"idle":                       {of: ancestor, own: ancestor, age: 90 * day, isContinuous: true},
		"another cluster":            {of: backuprules.History{ClusterID: "other"}, own: ancestor, age: 2 * day, want: true},
		"recent ancestor":            {of: ancestor, own: restored(time.Hour), age: 90 * day},
		"old ancestor":               {of: ancestor, own: restored(60 * day), age: 90 * day, want: true},
		"idle ancestor":              {of: ancestor, own: restored(60 * day), age: 90 * day, all: []backuprules.Backup{{History: ancestor, At: now}}},
		"ancestor that went on":      {of: ancestor, own: restored(60 * day), age: 50 * day},
		"rehearsal":                  {of: restored(60 * day), own: ancestor, age: 50 * day},
		"rehearsal taken over":       {of: restored(60 * day), own: ancestor, age: 50 * day, takeOver: true, want: true},
	} {
		newest := moments.Moment{At: now.Add(-c.age), History: c.of, Every: day, Timeline: api.Timeline{Span: day}}
		policy := backuprules.Policy{History: c.own, Now: now, TakeOver: c.takeOver}
		if got := hasEnded(newest, policy, c.isContinuous, c.all); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestCheckContinuous(t *testing.T) {
	w := controltest.New(t)
	known := &api.FullBackupTarget{Meta: api.Meta{ID: "target"}, Plan: api.FullBackupRequest{Every: time.Hour, Continuous: new(true)}}
	known.Plan.Target.URL = "/known"
	w.Put(known)
	for _, c := range []struct {
		url         string
		continuous  *bool
		every, span time.Duration
		refusal     string
	}{
		{url: "/new"},
		{url: "/new", continuous: new(true), every: time.Hour, span: api.MinMomentSpan},
		{url: "/new", continuous: new(true), refusal: "needs a schedule"},
		{url: "/new", span: time.Hour, refusal: "needs --continuous"},
		{url: "/known", span: api.MaxMomentSpan},
		{url: "/known", span: api.MaxMomentSpan + 1, refusal: "must be between"},
		{url: "/known", span: 59 * time.Second, refusal: "--keep-continuous 59s"},
		{url: "/known", continuous: new(false), span: time.Hour, refusal: "needs --continuous"},
	} {
		r := api.FullBackupRequest{Every: c.every, Continuous: c.continuous, KeepContinuous: c.span}
		r.Target.URL = c.url
		if err := checkContinuous(w.View(), r); !isRefusal(err, c.refusal) {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}

func TestOnlyAStatusOfTheLastMomentConfirmsIt(t *testing.T) {
	last := moments.Moment{At: second(10)}
	for name, c := range map[string]struct {
		timeline api.Timeline
		want     int
	}{
		"idle":            {api.Timeline{Until: last.At}, 470},
		"turned on again": {api.Timeline{}, 10},
		"moments lost":    {api.Timeline{Until: second(400)}, 10},
		"behind":          {api.Timeline{Until: last.At, Gaps: []api.TimelineGap{{From: second(30)}}}, 10},
	} {
		if got := confirmedAt(last, api.ContinuousStatus{Timeline: c.timeline, CheckedAt: second(500)}); !got.Equal(second(c.want)) {
			t.Errorf("%s: got %s, want %s", name, got, second(c.want))
		}
	}
}

func TestAPartOfAnApplicationIsUsedOnlyInAGap(t *testing.T) {
	saved := &chain{data: Data{Snapshot: "1"}, currentAt: second(0)}
	members := map[string]*chain{"db": saved, "log": saved}
	if !mayUse(members, []volumes.Saved{{Name: "db"}, {Name: "log"}}, second(10)) {
		t.Error("a complete read is not used")
	}
	for name, results := range map[string][]volumes.Saved{
		"failed":   {{Name: "db"}, {Name: "log", Err: errors.New("down")}},
		"separate": {{Name: "db"}, {Name: "log", Separate: errors.New("busy")}},
		"not read": {{Name: "db"}},
	} {
		if mayUse(members, results, second(15)) || !mayUse(members, results, second(16)) {
			t.Errorf("%s: the read must be used exactly when the gap has begun", name)
		}
	}
}
