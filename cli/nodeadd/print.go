package nodeadd

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// printPlan lists the hosts in the order in which they will be changed.
func (o *operation) printPlan() {
	if o.cluster.manager == nil {
		fmt.Fprintln(o.cli.Out, "Plan for a new cluster:")
	} else {
		fmt.Fprintf(o.cli.Out, "Plan for the cluster at %s:\n", o.cluster.name)
	}
	upgrades := slices.Concat(inUpgradeOrder(o.sshUpgrades(), o.cluster.nodes), inUpgradeOrder(o.clusterUpgrades(), o.cluster.nodes))
	for _, h := range slices.Concat(withAction(o.hosts, keep), upgrades, o.newHosts()) {
		fmt.Fprintf(o.cli.Out, "  %s (%s, %s)\n", h, h.facts.hostname, h.facts.machine)
		for _, step := range o.describe(h) {
			fmt.Fprintf(o.cli.Out, "    - %s\n", step)
		}
	}
	if len(upgrades) > 0 {
		fmt.Fprintln(o.cli.Out, "Nodes are upgraded one at a time. Their containers keep running.")
	}
	o.printWarnings()
}

func (o *operation) describe(h *host) (steps []string) {
	add := func(format string, values ...any) { steps = append(steps, fmt.Sprintf(format, values...)) }
	if h.plan.installsDocker {
		add("install Docker with %s", h.facts.packageManager)
	}
	if h.plan.installsShoal() && h.plan.action != upgrade {
		add("install shoal %s from %s", o.source.Version, h.plan.file.Name)
	}
	switch current := release.Name(h.facts.running); h.plan.action {
	case keep:
		add("keep the node as it is, with shoal %s", current)
	case upgrade:
		add("upgrade shoal from %s to %s with %s", current, o.source.Version, h.plan.file.Name)
	case create:
		add("create the cluster, as a manager on %s", cmp.Or(o.firstAddress(), "the host's only IP address"))
	case joinAsManager:
		add("join as a manager")
	case joinAsWorker:
		add("join as a worker")
	}
	if h.plan.publicAddr.IsValid() {
		add("use %s as the node's public IP address", h.plan.publicAddr)
	}
	if o.needsGroup(h) {
		add("add %s to the group docker, which gives root access without a password", h.account.user)
	}
	if o.login != nil && o.login.manager == h {
		add("log in from this machine over SSH, and save the login as %s", o.login.Name)
	}
	return steps
}

func (o *operation) printWarnings() {
	for _, h := range o.hosts {
		for _, warning := range h.plan.warnings {
			o.cli.Warnf("%s: %s", h, warning)
		}
	}
	if warning := o.conversionWarning(); warning != "" {
		o.cli.Warnf("%s", warning)
	}
	added := len(withAction(o.hosts, create)) + len(withAction(o.hosts, joinAsManager))
	if added > 0 && countManagers(o.cluster.nodes)+added == 2 {
		o.cli.Warnf("a cluster with two managers accepts no commands if either fails: use one or three")
	}
}

// conversionWarning says that an upgrade lets the managers convert their data. It returns "" if the upgrade does not.
func (o *operation) conversionWarning() string {
	converts := func(h *host) bool { return release.KnownDataFormat(h.facts.running) < o.source.DataFormat }
	if !slices.ContainsFunc(withAction(o.hosts, upgrade), converts) {
		return ""
	}
	when := "when the upgrade has succeeded on all nodes"
	if len(o.clusterUpgrades()) == 0 {
		when = "as soon as the last node restarts, even if that node then fails"
	}
	return fmt.Sprintf(`the managers may convert their data to format %d %s, and cannot return to their old version afterwards: `+
		`run "shoal backup save FILE" first`, o.source.DataFormat, when)
}

// report prints one line of progress.
func (o *operation) report(h *host, format string, values ...any) {
	fmt.Fprintf(o.progress, "%s: %s\n", h, fmt.Sprintf(format, values...))
}

func (o *operation) printResult() {
	managers := countManagers(o.cluster.nodes)
	workers := len(o.cluster.nodes) - managers
	fmt.Fprintf(o.cli.Out, "The cluster has %d %s and %d %s.\n",
		managers, format.Plural(managers, "manager"), workers, format.Plural(workers, "worker"))
	o.cli.WarnOfLostManagers(o.cluster.nodes)
	if o.hosts[0].plan.action == create {
		fmt.Fprintln(o.cli.Out, `Next, run "shoal up" in the folder of a Compose project.`)
	}
}
