package coverage

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// tryTools forwards a connection to a task, copies a file from it, and runs a debug container.
func tryTools(t *trial, _ story.Args) {
	task := t.startService("--publish 80", t.Image("web:1")).Labels[play.TaskLabel]
	reached := call(t, func(ctx context.Context, c *client.Client) (string, error) {
		stream, target, err := tunnel.Open(ctx, c, endpoint.PortForward, t.name, api.ForwardOptions{Port: 80})
		if err != nil {
			return "", err
		}
		defer stream.Close()
		if err := stream.CloseWrite(); err != nil {
			return "", err
		}
		_, err = stream.Wait()
		return target.Task, err
	})
	t.expectText("the task of a port forward", reached, task)
	t.expectText("the archive of a file", t.run("cp NAME:/report.txt -"), "report.txt")
	debugged := t.attempt("debug NAME --image "+t.Image("job:1")+" -- simulate exit=3", "")
	t.expect(debugged.Code == 3, "a debug container has exited with 3, but shoal debug with: %s", debugged)
}
