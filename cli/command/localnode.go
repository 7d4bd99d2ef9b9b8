package command

import (
	"context"
	"os"
)

// LocalNode returns the ID of the node that this command runs on, or "" if it runs elsewhere or cannot tell. A socket alone
// does not prove that, because it may be forwarded or mounted into a container.
func (c *CLI) LocalNode(ctx context.Context) string {
	if _, isSocket := c.SocketPath(); !isSocket {
		return ""
	}
	engine, err := c.API()
	if err != nil {
		return ""
	}
	info, err := engine.Info(ctx)
	if hostname, _ := os.Hostname(); err != nil || info.Name != hostname {
		return ""
	}
	return info.Swarm.NodeID
}
