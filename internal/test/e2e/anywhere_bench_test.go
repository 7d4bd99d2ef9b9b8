package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// BenchmarkAnywhere measures a cluster with two nodes in home networks behind NAT and two relays, with 50 ms
// of delay and 2% packet loss between any two hosts. Each round uses a new cluster. It reports the median and
// the maximum of these times:
//
//   - join: from the start of `swarm join` until the manager lists the node as ready
//   - direct: from then until the first response between the two NAT nodes that does not go through a relay
//   - renumbered: from a change of both home networks' IP addresses until the first direct response
//   - to-relay: from the loss of the direct path until the next response
//   - next-relay: from the loss of the relay in use until the next response
func BenchmarkAnywhere(b *testing.B) {
	took := map[string][]time.Duration{}
	for b.Loop() {
		a := newAnywhere(b, public, testbed.PortRestricted, testbed.PortRestricted)
		relay, one, two := a.bed.Host(1), a.bed.Host(2), a.bed.Host(3)
		measure := func(name string, step func()) {
			begin := time.Now()
			step()
			took[name] = append(took[name], time.Since(begin))
		}
		answerWithin := func(limit time.Duration) func() {
			return func() { a.must(a.echo(one, two, patience, func(rtt time.Duration) bool { return rtt < limit })) }
		}
		a.slow()
		join(b, a.m, relay, "worker")
		testbed.Must(b, a.m.Shoal("node", "update", "--label-add", "shoal.relay=true", relay.Name))
		token := strings.TrimSpace(testbed.Must(b, a.m.Shoal("swarm", "join-token", "-q", "worker")))
		for _, h := range []*testbed.Host{one, two} {
			measure("join", func() {
				testbed.Must(b, h.Shoal("swarm", "join", "--token", token, a.m.IP.String()+":2377"))
				a.must(testbed.Poll(b.Context(), patience, func() error {
					if got, err := roles(a.m); err != nil || got[h.Name] != "Ready" {
						return fmt.Errorf("nodes: %v, %w", got, err)
					}
					return nil
				}))
			})
		}
		// A round trip takes 100 ms, and 50 ms more for each direction that is relayed.
		measure("direct", answerWithin(145*time.Millisecond))
		do(b, a.sites[one].ChangeAddress)
		do(b, a.sites[two].ChangeAddress)
		measure("renumbered", answerWithin(145*time.Millisecond))

		a.direct(one, two, a.m, relay)
		a.nft(a.sites[one].Router(), fmt.Sprintf(
			"table apart { chain both { type filter hook forward priority 0; ip saddr %[1]s drop; ip daddr %[1]s drop; }; }", a.sites[two].Router().IP))
		measure("to-relay", answerWithin(patience))

		a.must(a.relayed(one, two, a.m, relay).LinkDown())
		measure("next-relay", answerWithin(patience))
		do(b, a.bed.Down)
	}
	b.ReportMetric(0, "ns/op")
	for name, times := range took {
		slices.Sort(times)
		b.ReportMetric(times[len(times)/2].Seconds(), name+"-s")
		b.ReportMetric(times[len(times)-1].Seconds(), name+"-max-s")
	}
}
