package alert

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	kindEngine = "engine"
	kindPort   = "port"

	// selfTestEvery is long, because each test creates a container. A failure is tested again after selfTestRetry, and
	// must be confirmed in that way before it becomes an alert.
	selfTestEvery = 15 * time.Minute
	selfTestRetry = time.Minute
	selfTestGrace = selfTestRetry + selfTestRetry/2
)

// selfTester is a control.DiskReader that can also make nodes test themselves.
type selfTester interface {
	SelfTests(ctx context.Context, nodeIDs []string) map[string]api.SelfTest
}

// nodeTests has a node's latest self-test.
type nodeTests struct {
	api.SelfTest
	next time.Time
	// A port raises an alert only if it has been open, because many nodes are closed to clients on purpose.
	hadHTTP, hadHTTPS bool
}

func (t nodeTests) with(result api.SelfTest, now time.Time) nodeTests {
	t.SelfTest = result
	t.hadHTTP = t.hadHTTP || result.HTTP.Succeeded
	t.hadHTTPS = t.hadHTTPS || result.HTTPS.Succeeded
	t.next = now.Add(selfTestEvery)
	hasLostPort := t.hadHTTP && result.HTTP.Problem != "" || t.hadHTTPS && result.HTTPS.Problem != ""
	if result.CreateContainer.Problem != "" || hasLostPort {
		t.next = now.Add(selfTestRetry)
	}
	return t
}

// runSelfTests repeats the tests that are due, and returns the latest results by node ID.
func runSelfTests(ctx context.Context, c *control.Control, before map[string]nodeTests, now time.Time) map[string]nodeTests {
	tester, ok := c.Disks.(selfTester)
	if !ok {
		return nil
	}
	tests := map[string]nodeTests{}
	var due []string
	for n := range c.View().Nodes.All() {
		if last := before[n.ID]; now.Before(last.next) {
			tests[n.ID] = last
		} else {
			due = append(due, n.ID)
		}
	}
	if len(due) > 0 {
		results := tester.SelfTests(ctx, due)
		for _, id := range due {
			tests[id] = before[id].with(results[id], now)
		}
	}
	return tests
}

// selfTestConditions returns a node's failed tests. While the node has no result, its alerts stay open.
func (f facts) selfTestConditions(n *api.Node) (all []condition) {
	node, tests := control.NodeName(f.view, n.ID), f.selfTests[n.ID]
	isUnknown := tests.SelfTest == api.SelfTest{}
	add := func(kind, name, summary string, attempt api.Attempt, mayFire bool) {
		if attempt.Problem != "" || isUnknown {
			all = append(all, condition{
				Alert: alert(kind, name, summary, attempt.Problem, "doctor"),
				grace: selfTestGrace, lingers: isUnknown || !mayFire || n.IsOutOfService(),
			})
		}
	}
	add(kindEngine, node, "node "+node+" cannot create containers", tests.CreateContainer, true)
	add(kindPort, node+":80", "port 80 of node "+node+" is no longer reachable", tests.HTTP, tests.hadHTTP)
	add(kindPort, node+":443", "port 443 of node "+node+" is no longer reachable", tests.HTTPS, tests.hadHTTPS)
	return all
}
