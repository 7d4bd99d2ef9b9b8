package backuprules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const day = 24 * time.Hour

func on(days float64) time.Time {
	return time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(days * float64(day)))
}

// history returns the original cluster for o, a rehearsal of day 2.5 for d, a recovery of day 5.5 for r, and another
// cluster for x.
func history(letter rune) History {
	return map[rune]History{
		'o': {ClusterID: "one"},
		'd': {ClusterID: "one", RestoredAt: []time.Time{on(2.5)}},
		'r': {ClusterID: "one", RestoredAt: []time.Time{on(5.5)}},
		'x': {ClusterID: "two"},
	}[letter]
}

// series reads backups such as "o1 d3.5", each with its history and its day.
func series(t *testing.T, text string, every time.Duration) (all []Backup) {
	t.Helper()
	for i, word := range strings.Fields(text) {
		var letter rune
		var days float64
		if _, err := fmt.Sscanf(word, "%c%g", &letter, &days); err != nil {
			t.Fatal(err)
		}
		all = append(all, Backup{ID: fmt.Sprint(i+1, "-", word), Node: word, At: on(days), History: history(letter), Every: every})
	}
	return all
}

func TestChoose(t *testing.T) {
	const refused = '?'
	for name, c := range map[string]struct {
		backups   string
		every     time.Duration
		own, want rune
	}{
		"the original takes its own":          {"o2 o3 d3.5", day, 'o', 'o'},
		"the rehearsal takes its own":         {"o2 d3.5 o4", day, 'd', 'd'},
		"no own backup yet":                   {"o2 o5 d5.2", day, 'r', 'o'},
		"a recovery follows the original":     {"o4 o5 r6", day, 0, 'r'},
		"both wrote, the rehearsal last":      {"o2 o3 d3.5", day, 0, refused},
		"both wrote, the original last":       {"o2 d3.5 o4", day, 'x', refused},
		"the rehearsal has outlived the real": {"o3 d3.5 d4.5 d5.5 d6.5", day, 0, refused},
		"the rehearsal has ended":             {"o2 d3.5 o4 o5 o6", day, 0, 'o'},
		"the original was retired long ago":   {"o3 d3.5 d30", day, 0, 'd'},
		"a rehearsal and a recovery":          {"o2 r6 d6.5 d7.5 d8.5", day, 0, refused},
		"alternating manual backups":          {"o2 d3 o4", 0, 0, refused},
		"manual backups after a rehearsal":    {"o2 d3 o4 o5", 0, 0, 'o'},
		"another cluster has taken over":      {"o2 x2.1", day, 0, 'x'},
	} {
		got, err := Choose(series(t, c.backups, c.every), history(c.own))
		if (err != nil) != (c.want == refused) {
			t.Errorf("%s: the error is %v", name, err)
		} else if diff := cmp.Diff(history(c.want), got); err == nil && diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func keptBy(p Policy, all []Backup) string {
	p.Now = all[len(all)-1].At
	p.Keep = api.Retention{Last: 1}
	isKept := p.Kept(all)
	var kept []string
	for _, b := range filter(all, func(b Backup) bool { return isKept[b.ID] }) {
		kept = append(kept, b.Node)
	}
	return strings.Join(kept, " ")
}

func TestClusterPrunesOnlyItsHistory(t *testing.T) {
	original, restored := history('o'), history('d')
	for name, c := range map[string]struct {
		policy        Policy
		backups, want string
	}{
		"the original":             {Policy{History: original}, "o1 o2 d3 d4 o5 d6", "d3 d4 o5 d6"},
		"just restored":            {Policy{History: restored}, "o1 o2 d3 d4", "o1 o2 d4"},
		"just restored, and full":  {Policy{History: restored, IsStrict: true}, "o1 o2 d3 d4", "d4"},
		"the original is lost":     {Policy{History: restored}, "o1 o2 d3 d20", "d20"},
		"the original continues":   {Policy{History: restored, IsStrict: true}, "o1 o2 o3 d4 d20", "o1 o2 o3 d20"},
		"a recovery continues":     {Policy{History: restored}, "o1 o2 r19 d20", "o1 o2 r19 d20"},
		"an old rehearsal":         {Policy{History: history('r')}, "o1 d3 o5 r20", "d3 r20"},
		"taking over a rehearsal":  {Policy{History: original, TakeOver: true}, "o1 d3 o4 d5 d6", "o4 d6"},
		"after another cluster ID": {Policy{History: history('x')}, "o1 d3 x4", "x4"},
	} {
		if diff := cmp.Diff(c.want, keptBy(c.policy, series(t, c.backups, day))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestHeldAndDamagedBackups(t *testing.T) {
	all := series(t, "o1 o2 o3 o4 o5", day)
	all[0].IsHeld = true
	for _, i := range []int{1, 3, 4} {
		all[i].Quality = Damaged
	}
	for isStrict, want := range map[bool]string{false: "o1 o3 o4 o5", true: "o3 o4 o5"} {
		if diff := cmp.Diff(want, keptBy(Policy{History: history('o'), IsStrict: isStrict}, all)); diff != "" {
			t.Errorf("strict %t (-want +got):\n%s", isStrict, diff)
		}
	}
}

func TestSchedule(t *testing.T) {
	now := on(10)
	for name, c := range map[string]struct {
		schedule Schedule
		want     time.Duration
	}{
		"never run":      {Schedule{Every: day}, 0},
		"succeeded":      {Schedule{Every: day, DueFrom: on(9.5)}, day / 2},
		"first failure":  {Schedule{Every: day, DueFrom: on(9), FailedAt: now}, firstRetry},
		"many failures":  {Schedule{Every: day, DueFrom: on(1), FailedAt: now}, lastRetry},
		"clock set back": {Schedule{Every: day, DueFrom: on(20), FailedAt: on(21)}, 0},
		"failed since":   {Schedule{Every: day, DueFrom: on(20), FailedAt: now}, firstRetry},
	} {
		if got := c.schedule.Next(now).Sub(now); got != c.want {
			t.Errorf("%s: the next run is in %s, want %s", name, got, c.want)
		}
	}
}
