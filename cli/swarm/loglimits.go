package swarm

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
)

func logLimitFlags() flags.Set {
	return flags.Set{
		flags.Text("logs-disk", "", "Maximum share of each node's disk for the stored logs of all services (default 10%)"),
		flags.Text("logs-keep", "", "How long nodes keep the logs of tasks; 0 deletes the stored logs and stores no more (default 14d)"),
		flags.Text("logs-size", "", "Maximum compressed size of each service's stored logs on each node (default 100MB)"),
	}
}

func setLogLimits(set flags.Set, spec *swarm.Spec) {
	for _, name := range logLimitFlags().Names() {
		if set.Changed(name) {
			setLabel(spec, api.SettingPrefix+name, set.Text(name))
		}
	}
}
