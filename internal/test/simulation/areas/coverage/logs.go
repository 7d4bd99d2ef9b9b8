package coverage

import (
	"context"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// tryLogs searches the log of a service, before and after the service is removed.
func tryLogs(t *trial, _ story.Args) {
	node := t.startService("", t.Image("web:1")).Labels["com.docker.swarm.node.id"]
	t.expectText("the log of "+t.name, t.run("logs --grep starts --tail 5 NAME"), "web starts")
	stored := call(t, func(ctx context.Context, c *client.Client) (string, error) {
		return textOf(c.NodeLogs(ctx, node, strings.NewReader(`{"List":true}`)))
	})
	t.expectText("the list of stored logs", stored, t.name)
	t.run("service rm NAME")
	t.expectText("the log of the removed service "+t.name, t.run("logs NAME"), "web starts")
}
