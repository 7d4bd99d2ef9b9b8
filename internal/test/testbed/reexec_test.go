package testbed

import (
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// resolverPorts matches the ports of Docker's embedded DNS resolver, which differ for each container.
var resolverPorts = regexp.MustCompile(`(127\.0\.0\.11|--sport )(:?)\d{4,}`)

// TestReexec checks that containers are the same whether the engine re-executes itself to set them up, or the
// testbed's command does these jobs.
func TestReexec(t *testing.T) {
	testenv.Need(t, testenv.Variant("amd64, for the library of the testbed", runtime.GOARCH == "amd64"), testenv.Programs("cc"))
	h := Start(t, 1, WithoutShoal()).Host(0)
	Must(t, h.EngineDocker("network", "create", "n"))
	look := func(container string) string {
		t.Helper()
		Must(t, h.EngineDocker("run", "-d", "--name", container, "--network", "n", "--hostname", "same", WebV1))
		Eventually(t, 10*time.Second, func() error { return h.Exec(t.Context(), nil, container, "busybox", "nslookup", container).Err() })
		pid := strings.TrimSpace(Must(t, h.EngineDocker("inspect", "--format", "{{.State.Pid}}", container)))
		rules := Must(t, h.Run(t.Context(), "nsenter", "--target", pid, "--net", "iptables", "--table", "nat", "--list-rules"))
		settings := Must(t, h.Exec(t.Context(), nil, container, "sh", "-c", "cat /etc/resolv.conf; env; cd /proc/sys/net/ipv6/conf; grep . */disable_ipv6"))
		Must(t, h.EngineDocker("rm", "-f", container))
		return resolverPorts.ReplaceAllString(rules, "$1${2}PORT") + settings
	}
	own := look("own")

	files, err := ownReexec()
	if err != nil {
		t.Fatal(err)
	}
	h.bed.reexec = files
	if err := h.StopEngine(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := h.StartEngine(t.Context()); err != nil {
		t.Fatal(err)
	}
	if ours := look("ours"); ours != own {
		t.Errorf("a container of the engine:\n%s\nwith the testbed's command:\n%s", own, ours)
	}
}
