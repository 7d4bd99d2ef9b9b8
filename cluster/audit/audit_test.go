package audit

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// newStore returns the store of a cluster with the given cluster labels.
func newStore(t testing.TB, labels map[string]string) *store.Store {
	t.Helper()
	s := store.New()
	set(t, s, labels)
	return s
}

func set(t testing.TB, s *store.Store, labels map[string]string) {
	t.Helper()
	change(t, s, func(tx *store.Tx) error {
		return tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}, AuditLog: true, Spec: swarm.Spec{Annotations: swarm.Annotations{Labels: labels}}})
	})
}

func change(t testing.TB, s *store.Store, fn func(tx *store.Tx) error) {
	t.Helper()
	if err := s.Update(t.Context(), fn); err != nil {
		t.Fatal(err)
	}
}

// record adds entries about services svc-FROM to svc-TO, each in its own transaction.
func record(t testing.TB, s *store.Store, from, to int) {
	t.Helper()
	for i := from; i <= to; i++ {
		e := api.AuditEntry{Means: "token", User: "ci", Action: "update", Kind: "service", Name: fmt.Sprintf("svc-%d", i), Changes: []string{"replicas: 2 → 5"}}
		change(t, s, func(tx *store.Tx) error { return Record(tx, []api.AuditEntry{e}) })
	}
}

func keeperAt(s *store.Store, now time.Time) *Keeper {
	k := NewCompactor(s, zap.NewNop())
	k.now = func() time.Time { return now }
	return k
}

func tidy(t testing.TB, k *Keeper) {
	t.Helper()
	if err := k.tidy(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func names(t testing.TB, s *store.Store, q Query) string {
	t.Helper()
	found, _, err := Read(s.View(), q)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, l := range found {
		text := string(l.JSON)
		_, name, _ := strings.Cut(text, `"Name":"`)
		name, _, _ = strings.Cut(name, `"`)
		if !strings.Contains(text, fmt.Sprintf(`{"Number":%d,`, l.Number)) {
			t.Errorf("line %d: %s", l.Number, text)
		}
		out = append(out, name)
	}
	return strings.Join(out, " ")
}

// TestEntriesKeepTheirNumbers checks that audit entries read the same before and after they are packed into
// blocks, whatever the block size.
func TestEntriesKeepTheirNumbers(t *testing.T) {
	s := newStore(t, nil)
	k := keeperAt(s, time.Now())
	for i := range 3 * manyBlocks {
		record(t, s, i+1, i+1)
		if i%5 > 0 {
			tidy(t, k)
		}
	}
	if n := s.View().AuditBlocks.Len(); n > 2*manyBlocks {
		t.Errorf("%d blocks for %d entries", n, 3*manyBlocks)
	}
	if got := names(t, s, Query{Last: 3}); got != "svc-94 svc-95 svc-96" {
		t.Errorf("the last three are %s", got)
	}
	if got := names(t, s, Query{Before: 50, Last: 3}); got != "svc-47 svc-48 svc-49" {
		t.Errorf("the last three before svc-50 are %s", got)
	}
	if got := names(t, s, Query{After: 1, User: "ci"}); !strings.HasPrefix(got, "svc-2 svc-3 ") || strings.Count(got, " ") != 94 {
		t.Errorf("all but the first are %s", got)
	}
	if got := names(t, s, Query{User: "cd"}) + names(t, s, Query{Since: time.Now().Add(time.Hour)}) + names(t, s, Query{Refused: true}); got != "" {
		t.Errorf("nobody asked for %s", got)
	}
	tidy(t, keeperAt(s, time.Now().Add(24*time.Hour)))
	if n := s.View().AuditBlocks.Len(); n > 2 { // the test may run across midnight
		t.Errorf("%d blocks for a day that is over", n)
	}
	if c := Verify(s.View()); c.Broken != 0 || c.First != 1 || c.Last != 96 || c.Entries != 96 {
		t.Errorf("%+v", c)
	}
}

func TestVerifyFindsTampering(t *testing.T) {
	// edit replaces the text of all lines in the block with entry 25.
	edit := func(change func(all []Line) []Line) func(tx *store.Tx) error {
		return func(tx *store.Tx) error {
			for b := range tx.AuditBlocks.All() {
				if b.First > 25 || b.Last < 25 {
					continue
				}
				all, err := lines(b)
				if err != nil {
					return err
				}
				forged, err := newBlock(chain{b.First - 1, b.Before}, change(all), b.Hash, b.Until)
				if err != nil {
					return err
				}
				forged.Last = b.Last
				return tx.Put(forged)
			}
			return nil
		}
	}
	for name, test := range map[string]struct {
		forge  func(tx *store.Tx) error
		broken uint64
	}{
		"nothing": {func(*store.Tx) error { return nil }, 0},
		"another name": {edit(func(all []Line) []Line {
			all[4].JSON = []byte(strings.Replace(string(all[4].JSON), "svc-25", "svc-99", 1))
			return all
		}), 25},
		"a line less":      {edit(func(all []Line) []Line { return append(all[:4:4], all[5:]...) }), 25},
		"the last line":    {edit(func(all []Line) []Line { return all[:9] }), 30},
		"two lines change": {edit(func(all []Line) []Line { all[4], all[5] = all[5], all[4]; return all }), 25},
		"new hashes": {edit(func(all []Line) []Line {
			at := chain{24, strings.TrimSuffix(string(all[3].JSON[strings.LastIndex(string(all[3].JSON), mark)+len(mark):]), `"}`)}
			for i := 4; i < len(all); i++ {
				all[i], _ = at.add(api.AuditEntry{Name: "forged"})
			}
			return all
		}), 31},
		"a block less": {func(tx *store.Tx) error { return tx.Delete(api.KindAuditBlock, blockID(21)) }, 21},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, nil)
			for i := range 5 {
				record(t, s, 10*i+1, 10*i+10)
				tidy(t, keeperAt(s, time.Now()))
			}
			change(t, s, test.forge)
			if c := Verify(s.View()); c.Broken != test.broken {
				t.Errorf("%+v, want entry %d", c, test.broken)
			}
		})
	}
}

func TestKeep(t *testing.T) {
	now := time.Now()
	fill := func(t *testing.T, labels map[string]string) *store.Store {
		s := newStore(t, nil)
		for i := range 4 {
			record(t, s, 10*i+1, 10*i+10)
			tidy(t, keeperAt(s, now))
		}
		set(t, s, labels)
		return s
	}
	for name, test := range map[string]struct {
		labels map[string]string
		later  time.Duration
		first  uint64
	}{
		"young":                  {nil, 89 * day, 1},
		"old":                    {nil, 92 * day, 0},
		"old and not sent":       {map[string]string{LabelTo: "https://logs.example.com"}, 92 * day, 1},
		"off":                    {map[string]string{LabelKeep: "0"}, 0, 0},
		"off, and never sent on": {map[string]string{LabelKeep: "0", LabelTo: "https://logs.example.com"}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := fill(t, test.labels)
			tidy(t, keeperAt(s, now.Add(test.later)))
			if c := Verify(s.View()); c.First != test.first || c.Broken != 0 {
				t.Errorf("%+v", c)
			}
			set(t, s, nil)
			record(t, s, 41, 41)
			tidy(t, keeperAt(s, now))
			if c := Verify(s.View()); c.Last != 41 || c.Broken != 0 {
				t.Errorf("the next entry does not continue the log: %+v", c)
			}
		})
	}
	t.Run("too large", func(t *testing.T) {
		s := fill(t, nil)
		blocks := blocksOf(s.View())
		most := size(blocks[2]) + size(blocks[3])
		if old := excess(blocks, Settings{Keep: day, Size: most}, 0, now); len(old) != 2 {
			t.Errorf("%d blocks are too many", len(old))
		}
	})
}

func TestSettings(t *testing.T) {
	for text, good := range map[string]bool{
		"": true, "0": true, "90d": true, "12h": true, "5m": false, "-1d": false, "x": false, "90": false,
	} {
		if _, err := ReadSettings(map[string]string{LabelKeep: text}); (err == nil) != good {
			t.Errorf("keep %q: %v", text, err)
		}
	}
	for text, good := range map[string]bool{"32m": true, "1k": false, "1t": false, "x": false} {
		if _, err := ReadSettings(map[string]string{LabelSize: text}); (err == nil) != good {
			t.Errorf("size %q: %v", text, err)
		}
	}
	for text, addr := range map[string]string{
		"syslog://logs": "tcp logs:514", "syslog+udp://[::1]:99": "udp [::1]:99", "syslog+tls://logs": "tls logs:6514", "syslog:///dev/log": "unix /dev/log",
		"https://user:geheim@logs/in?token=geheim": " ", "file:///var/log/audit": " ",
		"logs": "", "file://host/x": "", "file:///": "", "file:///a/../b": "", "ftp://x": "", "syslog://logs/x": "", "https:///geheim": "", "syslog://": "", "http://a b:geheim@x": "",
	} {
		s, err := ReadSettings(map[string]string{LabelTo: text})
		switch {
		case err != nil && strings.Contains(err.Error(), "geheim"):
			t.Errorf("%s: the error shows the password: %v", text, err)
		case (err == nil) != (addr != ""):
			t.Errorf("%s: %v", text, err)
		case err == nil && (s.To.network+" "+s.To.addr != addr || strings.Contains(s.To.String(), "geheim")):
			t.Errorf("%s: %s %s, shown as %s", text, s.To.network, s.To.addr, s.To)
		}
	}
}

// TestFlood checks that a client whose requests are constantly refused produces only a few audit entries, and
// does not crowd out the entries of other clients.
func TestFlood(t *testing.T) {
	c := NewCollector()
	now := time.Now()
	c.now = func() time.Time { return now }
	refused := uint64(0)
	kept := map[string]int{}
	for second := range 600 {
		for range 100 {
			c.Add(api.AuditEntry{User: "mad", Refused: "no"})
		}
		if second%60 == 0 {
			c.Add(api.AuditEntry{User: "ci", Action: "create"})
			c.Add(api.AuditEntry{User: "dev", Refused: "no"})
		}
		now = now.Add(time.Second)
		batch, _ := c.take()
		for _, e := range batch {
			kept[e.User]++
			if e.User == "mad" {
				refused += 1 + e.Folded
			}
		}
	}
	if kept["mad"] > refusalsBurst+12 || kept["ci"] != 10 || kept["dev"] != 10 {
		t.Errorf("entries by user: %v", kept)
	}
	if refused < 50_000 {
		t.Errorf("the entries stand for only %d of 60000 requests", refused)
	}
}

// TestRefusedCommand checks that a command with a wrong token produces one audit entry, whatever requests its
// client sends first.
func TestRefusedCommand(t *testing.T) {
	connect, list := api.AuditEntry{Action: Connect, From: "192.0.2.1", Refused: "no such token"}, api.AuditEntry{Action: "read", Kind: "service", From: "192.0.2.1", Refused: "no such token"}
	other := connect
	other.From = "192.0.2.2"
	for name, c := range map[string]struct {
		requests []api.AuditEntry
		want     string
	}{
		"command":                 {[]api.AuditEntry{connect, connect, list}, "read"},
		"gives up":                {[]api.AuditEntry{connect, connect}, Connect},
		"pings again":             {[]api.AuditEntry{list, connect}, "read"},
		"two clients":             {[]api.AuditEntry{connect, other, list}, "read " + Connect},
		"several things":          {[]api.AuditEntry{connect, list, connect, list}, "read read"},
		"allowed in the meantime": {[]api.AuditEntry{connect, {Action: "create"}}, "create " + Connect},
	} {
		col := NewCollector()
		now := time.Now()
		col.now = func() time.Time { return now }
		var got []string
		for _, e := range c.requests {
			col.Add(e)
			now = now.Add(time.Second) // simulates the delay on a manager that is not the leader
			batch, _ := col.take()
			for _, e := range batch {
				got = append(got, e.Action)
			}
		}
		for more := true; more; now = now.Add(time.Second) {
			var batch []api.AuditEntry
			batch, more = col.take()
			for _, e := range batch {
				got = append(got, e.Action)
			}
		}
		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%s: entries %q, want %q", name, text, c.want)
		}
		if now = now.Add(commandTime); len(col.deniedConnections) > 0 {
			if col.take(); len(col.deniedConnections) > 0 {
				t.Errorf("%s: %d refusals are remembered for good", name, len(col.deniedConnections))
			}
		}
	}
}

func TestShorten(t *testing.T) {
	long := strings.Repeat("ä", 5000)
	e := shorten(api.AuditEntry{Name: long, Changes: strings.Split(strings.Repeat(long+" ", 50), " ")})
	if len(e.Name) > maxText+10 || len(e.Changes) != maxChanges+1 || e.Changes[maxChanges] != "31 more" {
		t.Errorf("%d bytes, %q", len(e.Name), e.Changes)
	}
}

// BenchmarkEntry measures recording an audit entry. It also reports how much memory an entry takes once it is
// in a full block.
func BenchmarkEntry(b *testing.B) {
	s := newStore(b, nil)
	n := 0
	for b.Loop() {
		n++
		record(b, s, n, n)
		if n%maxPacked == 0 {
			tidy(b, keeperAt(s, time.Now()))
		}
	}
	tidy(b, keeperAt(s, time.Now()))
	total := int64(0)
	for _, block := range blocksOf(s.View()) {
		total += size(block)
	}
	b.ReportMetric(float64(total)/float64(n), "B/entry")
}
