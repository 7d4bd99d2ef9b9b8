package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/datadir"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestUpgradeFromStoredData starts the current version on data directories that earlier releases wrote, and
// restores their cluster backups. It needs no binaries of those releases, because the data was recorded; see
// datadir.TestRecord.
func TestUpgradeFromStoredData(t *testing.T) {
	t.Parallel()
	root := checkout(t)
	bed := testbed.Start(t, 2)
	h, worker, client := bed.Host(0), bed.Host(1), bed.Client()
	isUsed := false
	for _, release := range []string{
		"51ccca4", "fffd74c", "fffd74c-wireguard", "1ebd528", "1ebd528-wireguard", "4af6d0c", "4af6d0c-wireguard", "55738a4", "55738a4-wireguard",
	} {
		passed := t.Run(release, func(t *testing.T) {
			if isUsed {
				testbed.Must(t, worker.Shoal("swarm", "leave"))
				testbed.Must(t, h.Shoal("swarm", "leave", "--force"))
			}
			isUsed = true
			recording := filepath.Join(root, "internal/membership/testdata/releases", release)
			works := func() {
				t.Helper()
				recordedServiceRuns(t, h, client)
				rules := testbed.Must(t, h.Run(t.Context(), "nft", "list", "chain", "ip", "shoal_overlay", "router"))
				if strings.Contains(rules, "10.55.255.") != strings.HasPrefix(release, "fffd74c") {
					t.Errorf("the reverse proxy must have a private source in exactly the clusters of 0.3.0:\n%s", rules)
				}
				if release != "51ccca4" && !strings.HasSuffix(release, "-wireguard") {
					hasRecordedObjects(t, h)
				}
				// The record of the old worker, which never returns, must not hold the migration back.
				testbed.Eventually(t, patience, func() error { return hasDataFormat(h, shoalrelease.DataFormat) })
			}

			do(t, h.StopShoal)
			startOnRecording(t, h, recording)
			works()

			testbed.Must(t, h.Shoal("swarm", "leave", "--force"))
			pipe(t, h, datadir.Passphrase+"\n", "backup", "restore", "--passphrase-file", "/dev/stdin", filepath.Join(recording, "cluster.backup"))
			works()

			// A node of the current version joins with the CA and the join token that the earlier release stored.
			join(t, h, worker, "worker")
			if release == "51ccca4" {
				getsIPv6(t, bed.Hosts(), client)
			}
		})
		if !passed {
			return // The next release would find the hosts in an unknown state.
		}
	}
}

// recordedServiceRuns deploys the recorded service "web" again, and checks its secret and its config.
func recordedServiceRuns(t *testing.T, h, client *testbed.Host) {
	t.Helper()
	// The service is pinned to the ID of its image, and each test run builds an image with a different ID.
	// The leader learns the new ID only from a connected node. "shoal df" shows a size in bytes once the node
	// is connected.
	shown(t, func() testbed.Result { return h.Shoal("df", "--format", "{{.Logs}}") }, "B")
	if n := *service(t, h, "web").Spec.Mode.Replicated.Replicas; n != 3 {
		t.Errorf("the recorded service has %d replicas, want 3", n)
	}
	update(t, h, "--force", "--update-parallelism", "0", "--replicas", "1", "--image", testbed.WebV2, "web")
	served(t, client, url(h, "8080"), 1)
	got := read(t, h, h, "web", "echo $VERSION $A $(cat /run/secrets/password) $(cat /settings)")
	if want := "v2 1 second settings"; strings.TrimSpace(got) != want {
		t.Errorf("the task has %q, want %q", got, want)
	}
}

// hasRecordedObjects checks that the recorded data contains the kinds of objects that release 0.3.0 introduced.
func hasRecordedObjects(t *testing.T, h *testbed.Host) {
	t.Helper()
	for command, words := range map[string][]string{
		"stack history shop":       {"\n1 ", "\n2 ", "succeeded"},
		"stack ls":                 {"shop", "blog"},
		"volume inspect shop_data": {"h1", "h2", "/var/lib/backups"},
		"hook ls":                  {"blog"},
		"notify ls":                {"webhook", "127.0.0.1:9"},
		"token ls":                 {"ci", "operator"},
		"role ls":                  {"operators"},
		"quota ls":                 {"shop", "8000-8099"},
		"policy ls":                {"limits"},
	} {
		shown(t, func() testbed.Result { return h.Shoal(strings.Fields(command)...) }, words...)
	}
	testbed.Must(t, h.Shoal("audit", "--verify"))
}

// getsIPv6 enables IPv6 for published ports in a cluster that was created without IPv6. Existing tasks
// without IPv6 keep running alongside the new tasks.
func getsIPv6(t *testing.T, hosts []*testbed.Host, client *testbed.Host) {
	t.Helper()
	h := hosts[0]
	testbed.Must(t, h.Shoal("network", "update", "--ipv6", "ingress"))
	create(t, h, "--name", "beside", "--mode", "global", "--publish", "8081:80", testbed.WebV1)
	load := startLoadEvery(t, client, url(h, "8081"), longLoadInterval)
	update(t, h, "--force", "web")
	for _, h := range hosts {
		testbed.Eventually(t, patience, func() error {
			a, err := client.Get(byIPv6(url(h, "8080")))
			if err == nil && a.ClientIP() != client.IPv6().String() {
				err = fmt.Errorf("a task saw %s", a.ClientIP())
			}
			return err
		})
	}
	testbed.Eventually(t, patience, load.steady)
	load.unharmed(t)
}
