package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// starveFor is how long the daemons are starved of CPU time. SHOAL_STARVE=1h makes the period longer, and
// SHOAL_STARVE_SHARE=0.02 reduces the daemons' CPU share.
const starveFor = 15 * time.Second

// starvedShare is each daemon's share of one CPU. At 0.01, managers cannot complete a leader election,
// because the handshakes alone take longer than the election timeout. No node is marked down in that case
// either, because there is no leader.
const starvedShare = 0.05

// TestStarved gives the daemons almost no CPU time. However long that lasts, no node may be marked down and
// no task may be replaced.
func TestStarved(t *testing.T) {
	t.Parallel()
	long, share := starveFor, starvedShare
	if s := os.Getenv("SHOAL_STARVE"); s != "" {
		var err error
		if long, err = time.ParseDuration(s); err != nil {
			t.Fatal(err)
		}
	}
	if s := os.Getenv("SHOAL_STARVE_SHARE"); s != "" {
		var err error
		if share, err = strconv.ParseFloat(s, 64); err != nil {
			t.Fatal(err)
		}
	}
	bed := swarmOf(t, 3, 1)
	everybodyVotes(t, bed.Hosts()[:3])
	h1 := bed.Host(0)
	create(t, h1, "--name", "web", "--replicas", "4", testbed.WebV1)
	before := everywhere(t, bed.Hosts(), "web")
	for _, h := range bed.Hosts() {
		if err := h.Throttle(share); err != nil {
			t.Fatal(err)
		}
	}
	<-time.After(long) // a fixed wait is needed, because the test checks that nothing happens
	for _, h := range bed.Hosts() {
		if err := h.Throttle(2); err != nil {
			t.Fatal(err)
		}
	}
	everybodyVotes(t, bed.Hosts()[:3])
	testbed.Eventually(t, patience, running(t, h1, "web", 4))
	if all := history(t, h1, "web", "{{.Name}} {{.CurrentState}} {{.Error}}"); len(all) != 4 {
		t.Errorf("tasks were replaced:\n%s", strings.Join(all, "\n"))
	}
	if after := everywhere(t, bed.Hosts(), "web"); fmt.Sprint(before) != fmt.Sprint(after) {
		t.Errorf("containers were touched:\nbefore %v\nafter  %v", before, after)
	}
	elections := 0
	for _, h := range bed.Hosts() {
		log, err := os.ReadFile(filepath.Join(h.LogDir(), "shoal.log"))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(log), "node is down") {
			t.Errorf("%s declared a node DOWN", h.Name)
		}
		elections += strings.Count(string(log), "starting election")
	}
	t.Logf("starved for %s with %.2f of a processor each: %d elections began", long, share, elections)
}
