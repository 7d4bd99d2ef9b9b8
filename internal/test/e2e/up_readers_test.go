package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// readersProject has a reader with two replicas, whose name sorts before that of the volume's writer.
// Its argument is the reader's placement.
const readersProject = `
x-app: &app
  image: ` + testbed.WebV1 + `
  stop_grace_period: 0s
services:
  reader:
    <<: *app
    volumes: ["data:/data:ro"]
    deploy: {replicas: 2, placement: {%s}, update_config: {monitor: 200ms}}
  writer:
    <<: *app
    volumes: ["data:/data"]
    command: [sh, -c, "echo written >/data/file; exec webapp"]
    deploy: {update_config: {monitor: 200ms}}
volumes:
  data:
`

func TestReadersOfANewVolume(t *testing.T) {
	t.Parallel()
	const warning = "each node has a separate volume"
	m := swarmOf(t, 1, 1).Host(0)
	up := func(t *testing.T, p *testbed.Project, placement string, wantsWarning bool) {
		t.Helper()
		p.Write("compose.yaml", fmt.Sprintf(readersProject, placement))
		result := p.Shoal("up", "--pull", "never")
		testbed.Must(t, result)
		if strings.Contains(result.Stderr, warning) != wantsWarning {
			t.Errorf("want the warning %q: %t, got\n%s", warning, wantsWarning, result.Stderr)
		}
	}
	readersSeeData := func(t *testing.T, stack string) {
		t.Helper()
		for _, task := range []string{stack + "_reader.1", stack + "_reader.2"} {
			shown(t, func() testbed.Result { return m.Shoal("exec", task, "cat", "/data/file") }, "written")
		}
	}

	t.Run("follow the writer", func(t *testing.T) {
		up(t, testbed.NewProject(t, m, "together"), "", false)
		readersSeeData(t, "together")
	})
	t.Run("keep their placement, with a warning", func(t *testing.T) {
		p := testbed.NewProject(t, m, "apart")
		up(t, p, "max_replicas_per_node: 1", true)
		testbed.Eventually(t, patience, running(t, m, "apart_reader", 2))
	})
	t.Run("follow the writer within their constraints", func(t *testing.T) {
		up(t, testbed.NewProject(t, m, "placed"), "constraints: [node.role==worker]", false)
		readersSeeData(t, "placed")
	})
	t.Run("follow the advice of the warning", func(t *testing.T) {
		p := testbed.NewProject(t, m, "advice")
		up(t, p, "max_replicas_per_node: 1", true)
		up(t, p, "", false)
		testbed.Must(t, m.Shoal("volume", "update", "--home", tasks(t, m, "advice_writer")[0].NodeID, "advice_data"))
		readersSeeData(t, "advice")
	})
}
