package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// zones tests zone-aware load balancing. Clients in a zone must reach only the tasks in that zone. They fall
// back to other zones while the zone has no tasks, and return when its tasks are back. No request may fail.
func zones(t *testing.T, bed *testbed.Bed) {
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	for h, zone := range map[*testbed.Host]string{h1: "east", h2: "west", h3: "west"} {
		testbed.Must(t, h1.Shoal("node", "update", "--label-add", "zone="+zone, h.Name))
	}
	create(t, h1, append([]string{
		"--name", "near", "--mode", "global", "--publish", "8087:80", "--label", "shoal.prefer=node.labels.zone",
		"--label", "shoal.http=near.test", "--label", "shoal.http.tls=off", "--env", "VERSION={{.Node.Hostname}}",
	}, append(checkedAtStart, testbed.WebV1)...)...)
	plain := &http.Client{Transport: &http.Transport{DialContext: bed.Client().Dial, DisableKeepAlives: true}, Timeout: patience}
	// reaches waits until requests through a node are answered by the tasks on exactly the given nodes.
	reaches := func(by *testbed.Host, want ...string) {
		t.Helper()
		named := browser(t, bed.Client(), by, nil, false)
		one := func(c *http.Client, page string) error {
			seen := map[string]bool{}
			for range 30 { // With 30 requests, the chance of missing one of two tasks is 1 in 500 million.
				node, err := ask(c, page)
				if err != nil {
					return err
				}
				seen[node] = true
			}
			if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
				return fmt.Errorf("%s by %s: tasks of %v answer, want %v", page, by.Name, got, want)
			}
			return nil
		}
		testbed.Eventually(t, patience, func() error {
			return errors.Join(one(plain, url(by, "8087")), one(named, "http://near.test/"))
		})
	}
	reaches(h1, h1.Name)
	reaches(h2, h2.Name, h3.Name)
	steady := startLoadEvery(t, bed.Client(), url(h1, "8087"), longLoadInterval)
	testbed.Must(t, h1.Shoal("node", "update", "--availability", "drain", h1.Name))
	reaches(h1, h2.Name, h3.Name)
	testbed.Must(t, h1.Shoal("node", "update", "--availability", "active", h1.Name))
	reaches(h1, h1.Name)
	testbed.Eventually(t, patience, steady.steady)
	steady.unharmed(t)
	testbed.Must(t, h1.Shoal("service", "rm", "near"))
}
