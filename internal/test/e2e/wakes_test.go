package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestWakes repeatedly lets idle services scale to zero, and wakes them with simultaneous requests through
// all nodes. SHOAL_SOAK sets the number of repetitions. Every request must succeed.
func TestWakes(t *testing.T) {
	wakes := rounds(t, 0)
	if wakes == 0 {
		t.Skip("half a second a wake: set " + soakEnv + " to a number of them")
	}
	const services, clients = 8, 3 // clients is the number of clients per node.
	bed := swarmOf(t, 1, 1)
	h1 := bed.Host(0)
	transport := &http.Transport{DialContext: bed.Client().Dial, DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: patience}
	var (
		mu   sync.Mutex
		took []time.Duration
		all  sync.WaitGroup
	)
	for i := range services {
		name, port := fmt.Sprintf("web%d", i), fmt.Sprint(8080+i)
		create(t, h1, "--name", name, "--publish", port+":80", "--stop-grace-period", "1s",
			"--label", "shoal.autoscale=0-1", "--label", "shoal.idle=10m", testbed.WebV1)
		all.Go(func() {
			for range (wakes + services - 1) / services {
				if r := h1.Shoal("service", "scale", name+"=0"); r.Err() != nil {
					t.Error(r.Err())
					return
				}
				start := time.Now()
				var served sync.WaitGroup
				for _, h := range bed.Hosts() {
					for range clients {
						served.Go(func() {
							if _, err := ask(client, url(h, port)); err != nil {
								t.Errorf("%s by %s: %v", name, h.Name, err)
							}
						})
					}
				}
				served.Wait()
				mu.Lock()
				took = append(took, time.Since(start))
				mu.Unlock()
			}
		})
	}
	all.Wait()
	slices.Sort(took)
	t.Logf("%d wakes, each by %d clients, who were served after %s at the median and %s at most",
		len(took), clients*len(bed.Hosts()), took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}
