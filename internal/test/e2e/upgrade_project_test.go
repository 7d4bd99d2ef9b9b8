package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const upgradedCompose = `
services:
  app:
    build: app
    environment: [SETTING=%s]
    volumes: ["./site:/site:ro"]
    stop_grace_period: 100ms
    deploy:
      replicas: 2
      update_config: {parallelism: 1, delay: %s, monitor: 300ms}
`

// upgradedProject is a Compose project that the last release deploys, and that lives through the upgrade. It has a built
// image, project files, three releases, and a deployment that waits between its two replicas. Each leader resumes it.
type upgradedProject struct {
	*testbed.Project
	hosts   []*testbed.Host
	manager *testbed.Host

	// history and containers are those from before the upgrade.
	history    string
	containers map[string]life
}

// deployUpgradedProject deploys the project with the client and the cluster of the last release.
func deployUpgradedProject(t *testing.T, hosts []*testbed.Host, m *testbed.Host) *upgradedProject {
	p := &upgradedProject{Project: testbed.NewProject(t, m, "shop"), hosts: hosts, manager: m}
	p.Write("app/Dockerfile", "FROM "+testbed.WebV1+"\nCOPY built /built\n")
	for _, version := range []string{"one", "two"} {
		p.Write("app/built", version)
		p.Write("site/file", version)
		p.Write("compose.yaml", fmt.Sprintf(upgradedCompose, version, "0s"))
		testbed.Must(t, p.Shoal("up"))
	}
	p.Write("compose.yaml", fmt.Sprintf(upgradedCompose, "three", "1h"))
	const timedOut = 4
	if r := p.Shoal("up", "--wait-timeout", "1s"); r.Code != timedOut {
		t.Fatalf("exit code %d, want %d:\n%s%s", r.Code, timedOut, r.Stdout, r.Stderr)
	}
	p.runs(t, "two two three", "two two two")
	p.containers = everywhere(t, hosts, "shop_app")
	p.history = historyOfProject(t, m.ShoalBinary(), m)
	contains(t, p.history, "1 succeeded", "2 succeeded", "3 deploying")
	return p
}

func historyOfProject(t *testing.T, binary string, h *testbed.Host) string {
	t.Helper()
	return runClient(t, binary, h, "stack", "history", "--format", "{{.Release}} {{.Result}} {{.Changes}}", "shop")
}

// runs waits until the containers have exactly the given versions, each of its image, its files and its spec.
func (p *upgradedProject) runs(t *testing.T, want ...string) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		var got []string
		for _, h := range p.hosts {
			containers, err := lives(h, "shop_app")
			if err != nil {
				return err
			}
			for _, c := range containers {
				r := h.Exec(t.Context(), nil, c.Container, "sh", "-c", "echo $(cat /built) $(cat /site/file) $SETTING")
				got = append(got, strings.TrimSpace(r.Stdout+r.Stderr))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("the containers have %q, want %q", got, want)
		}
		return nil
	})
}

// isUnchanged checks with each client that the leader has the project's releases and its update, and that no container
// was touched.
func (p *upgradedProject) isUnchanged(t *testing.T, leader *testbed.Host, clients ...string) {
	t.Helper()
	for _, binary := range clients {
		if got := historyOfProject(t, binary, leader); got != p.history {
			t.Errorf("%s shows the history\n%s\ninstead of\n%s", binary, got, p.history)
		}
	}
	if update := service(t, leader, "shop_app").UpdateStatus; update == nil || update.State != swarm.UpdateStateUpdating {
		t.Errorf("the update is no longer in progress: %+v", update)
	}
	if now := everywhere(t, p.hosts, "shop_app"); !maps.Equal(p.containers, now) {
		t.Errorf("containers of the project were touched:\nbefore %v\nafter  %v", p.containers, now)
	}
}

// isNotPlannedByOldLeader checks that the new client refuses the project, because an old leader cannot tell whether its
// files have changed.
func (p *upgradedProject) isNotPlannedByOldLeader(t *testing.T, newClient string, leader *testbed.Host) {
	t.Helper()
	r := p.ConnectedTo(leader).Shell("'" + newClient + "' up --dry-run")
	refused(t, r, "./site", "node "+leader.Name+" still runs", "shoal swarm upgrade")
}

// finishesAndRollsBack completes the update that the last release began, and returns to the project's first release,
// which that release's client cannot do. The folder must still count as the project's origin.
func (p *upgradedProject) finishesAndRollsBack(t *testing.T, olderClient string) {
	p.Write("compose.yaml", fmt.Sprintf(upgradedCompose, "three", "0s"))
	elsewhere := testbed.NewProject(t, p.manager, "other/shop")
	elsewhere.Write("compose.yaml", "services: {app: {image: '"+testbed.WebV1+"'}}")
	refused(t, elsewhere.Shoal("up", "--pull", "never"), "another folder")
	testbed.Must(t, p.Shoal("up"))
	p.runs(t, "two two three", "two two three")

	refused(t, p.manager.Run(t.Context(), olderClient, "stack", "rollback", "--to", "1", "shop"), "too old")
	p.runs(t, "two two three", "two two three")
	contains(t, testbed.Must(t, p.Shoal("stack", "rollback", "--to", "1", "shop")), "of stack shop: succeeded")
	p.runs(t, "one one one", "one one one")
}
