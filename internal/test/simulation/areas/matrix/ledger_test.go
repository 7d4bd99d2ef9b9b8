package matrix

import (
	"strings"
	"testing"
	"time"
)

func TestLedgerAfterRestore(t *testing.T) {
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	set := dataSet{stack: production.name, target: "/data"}
	l := newLedger()
	l.writes[set] = []write{
		{record: "saved", at: second(1)},
		{record: "during-backup", at: second(3)},
		{record: "undone", at: second(7)},
		{record: "new", at: second(9), writerStarted: second(8)},
	}
	l.restore(production, period{second(2), second(4)}, second(6))
	for found, want := range map[string]string{
		"saved new":               "",
		"saved during-backup new": "",
		"new":                     "data is lost",
		"saved":                   "data is lost",
		"saved undone new":        "was undone",
	} {
		err := l.compare(set, strings.Fields(found))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", found, err, want)
		}
	}
}
