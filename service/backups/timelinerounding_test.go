package backups

import (
	"testing"
	"time"
)

func TestRoundedTimeOfMomentIsNoGap(t *testing.T) {
	at := time.Date(2027, 1, 5, 14, 32, 0, 0, time.UTC)
	for uncovered, want := range map[time.Duration]int{time.Microsecond: 0, time.Millisecond: 0, 2 * time.Millisecond: 1} {
		app := appCoverage{volumes: []string{"data"}, uncoveredFrom: at.Add(-uncovered), hasChanged: true}
		if gaps := nextGaps(nil, []appCoverage{app}, at); len(gaps) != want {
			t.Errorf("with %s uncovered, got the gaps %+v, want %d", uncovered, gaps, want)
		}
	}
}
