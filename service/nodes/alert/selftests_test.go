package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestSelfTestAlerts(t *testing.T) {
	view := controltest.New(t).View()
	node, _ := view.Nodes.Get("node1")
	passed, failed := api.Attempt{Succeeded: true}, api.Attempt{Problem: "failed"}
	var tests nodeTests
	now := time.Now()
	for _, step := range []struct {
		result api.SelfTest
		firing string
		next   time.Duration
	}{
		{api.SelfTest{}, "", selfTestEvery},
		{api.SelfTest{CreateContainer: passed, HTTP: failed, HTTPS: passed}, "", selfTestEvery},
		{api.SelfTest{CreateContainer: passed, HTTP: failed, HTTPS: failed}, kindPort, selfTestRetry},
		{api.SelfTest{CreateContainer: failed}, kindEngine, selfTestRetry},
	} {
		tests = tests.with(step.result, now)
		var firing []string
		for _, c := range (facts{view: view, selfTests: map[string]nodeTests{node.ID: tests}}).selfTestConditions(node) {
			if !c.lingers {
				firing = append(firing, c.Kind)
			}
		}
		if strings.Join(firing, " ") != step.firing || tests.next.Sub(now) != step.next {
			t.Errorf("%+v: %q fire, and the next test is in %v", step.result, firing, tests.next.Sub(now))
		}
	}
}
