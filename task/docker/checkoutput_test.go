package docker

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOutputHasNoValues(t *testing.T) {
	const token = "zq7Xw2Lm9Rt4Vb8Nc3Kd"
	s, a := withFiles(token + "\npostgres://app:Tr0ub4dor@db/app\n")
	s.Tasks = map[string]*api.Assignment{"t1": a}
	a.Revision.Spec.TaskTemplate.ContainerSpec.Env = []string{
		"KEY=secret://k", "URL=redis://:plain-pass@cache", "DEBUG=1", "TLS=true", "HOST=localhost",
	}
	files := &TaskFiles{state: func() *api.NodeState { return s }}
	filter := files.outputFilter(t.Context(), "t1")
	padding := strings.Repeat("x", maxHealthOutputBytes-6)
	for name, tt := range map[string]struct{ output, want string }{
		"one line of a secret": {"bad token " + token + "\n", "bad token [redacted]"},
		"all lines":            {token + "\npostgres://app:Tr0ub4dor@db/app\n", "[redacted]"},
		"plain variable":       {"invalid URL: redis://:plain-pass@cache", "invalid URL: [redacted]"},
		"password of a URL":    {"wrong password plain-pass", "wrong password [redacted]"},
		"cut by the engine":    {strings.Repeat("\n", engineOutputLimit-17) + "bad token " + token[:7] + "...", "bad token [redacted]..."},
		"an ellipsis":          {"waiting for the host...", "waiting for the host..."},
		"cut by the node":      {padding + " " + token, padding + " [reda..."},
		"short values":         {"exit 1: true, localhost is down", "exit 1: true, localhost is down"},
	} {
		if got := lastHealthOutput([]*container.HealthcheckResult{{ExitCode: 1, Output: tt.output}}, filter); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}

	var tail outputTail
	if _, err := tail.Write([]byte(token + strings.Repeat(" ", maxOutputTail-15) + "refused")); err != nil {
		t.Fatal(err)
	}
	if got := lastLine(tail.filtered(filter)); got != "refused" {
		t.Errorf("the end of a hook's output is %q", got)
	}
}
