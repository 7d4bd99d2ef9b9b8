package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestNodesComeAndGo tests a machine behind NAT that joins with a token that sets node labels. The node must
// show its network path, be removed from the node list after it has gone offline, and tell the user what to
// do when it comes back.
func TestNodesComeAndGo(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	h1, h2 := bed.Host(0), bed.Host(1)
	home := testbed.Behind(t, testbed.PortRestricted, h2)
	says := func(want string, run func(...string) testbed.Result, args ...string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			if r := run(args...); !strings.Contains(r.Stdout, want) {
				return fmt.Errorf("%v lacks %q: %s%s", args, want, r.Stdout, r.Stderr)
			}
			return nil
		})
	}
	testbed.Must(t, h1.Shoal("swarm", "init", "--wireguard"))
	token := strings.TrimSpace(testbed.Must(t, h1.Shoal("swarm", "join-token", "-q", "worker", "--ttl", "1h", "--label", "pool=spot", "--remove-after", "10s")))
	join := []string{"swarm", "join", "--token", token, h1.IP.String() + ":2377"}
	testbed.Must(t, h2.Docker(join...))
	says(h2.Name+" Ready direct, ", h1.Shoal, "node", "ls", "--filter", "node.label=pool=spot", "--format", "{{.Hostname}} {{.Status}} {{.Path}}")
	says(fmt.Sprintf("%s %s direct %s:", h1.Name, h2.Name, home.Router().IP), h1.Shoal, "node", "ls", "--paths", "--format", "{{.From}} {{.To}} {{.Kind}} {{.Endpoint}}")
	says("paths ok "+h1.Name+" direct", h2.Shoal, "doctor", "--format", "{{.Check}} {{.Level}} {{.Subject}} {{.Text}}")

	since := fmt.Sprint(time.Now().Unix())
	if err := home.Router().LinkDown(); err != nil {
		t.Fatal(err)
	}
	hasRoles(t, h1, map[string]string{h1.Name: "Ready Leader"})
	says("remove node "+h2.Name, h1.Shoal, "audit")
	says("node remove", h1.Docker, "events", "--since", since, "--until", fmt.Sprint(time.Now().Unix()+1))

	if err := home.Router().LinkUp(); err != nil {
		t.Fatal(err)
	}
	says("was removed from the cluster", h2.Shoal, "doctor")
	says(`run "shoal swarm leave" on it`, h2.Shoal, "info")
	testbed.Must(t, h2.Shoal("swarm", "leave"))
	id := strings.TrimSpace(testbed.Must(t, h1.Shoal("swarm", "join-token", "worker", "--list", "-q")))
	testbed.Must(t, h1.Shoal("swarm", "join-token", "worker", "--revoke", id))
	refused(t, h2.Shoal(join...), "this token is no longer valid")
}
