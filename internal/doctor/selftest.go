package doctor

import (
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func (f *findings) createContainer(create api.Attempt) {
	const todo = `check the engine's disk ("df" and "df -i"), and its log ("journalctl -u docker")`
	switch {
	case create.Succeeded:
		f.ok(CheckEngine, "containers", "the engine can create a container")
	case create.TimedOut:
		f.warn(CheckEngine, "containers", "cannot create a container: "+create.Problem, todo)
	case create.Problem != "":
		f.fail(CheckEngine, "containers", "cannot create a container: "+create.Problem, todo)
	}
}

// proxyPort only warns about a closed port, because a firewall may admit only certain clients on purpose.
func (f *findings) proxyPort(port string, attempt api.Attempt) {
	if attempt.Problem == "" {
		return
	}
	f.warn(CheckRoutes, port, "clients may not reach the routes on this port: "+attempt.Problem,
		fmt.Sprintf(`if this node should serve all clients, open the port in the provider's firewall and on the host, `+
			`for example with "ufw allow %s" or "firewall-cmd --add-port=%[1]s"`, port))
}
