package nodeadd

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/cli/maintenance"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// prepare checks the hosts, the cluster and the release, and makes the plan. It begins no change.
func (o *operation) prepare(ctx context.Context) error {
	if err := o.connectAll(ctx); err != nil {
		return err
	}
	if err := o.findCluster(ctx); err != nil {
		return err
	}
	if !o.isDryRun {
		if err := o.awaitEarlierUpgrade(ctx); err != nil {
			return err
		}
	}
	if err := o.checkCluster(ctx); err != nil {
		return err
	}
	planner{source: o.source, asManagers: o.asManagers, swarm: o.cluster.swarm, nodes: o.cluster.nodes}.planAll(o.hosts)
	var problems []error
	for _, h := range o.hosts {
		for _, problem := range h.plan.problems {
			problems = append(problems, h.wrap(errors.New(problem)))
		}
	}
	if o.cluster.manager != nil && len(withAction(o.hosts, upgrade)) > 0 {
		problems = append(problems, o.cluster.checkNoMaintenance(ctx))
		if !o.upgradesOnlyNode() {
			problems = append(problems, maintenance.CheckClusterVersion(ctx, o.cluster.manager, o.source.Version))
		}
	}
	_, err := eachHost(o.newHosts(), maxParallel, o.checkAddresses)
	if err := errors.Join(append(problems, err)...); err != nil {
		return err
	}
	for _, h := range o.hosts {
		if file := h.plan.file; h.plan.installsShoal() && o.files[file.Name] == nil {
			if o.source.needsBuild(file.Platform) {
				fmt.Fprintf(o.cli.Err, "Building shoal for %s, which takes a few minutes the first time\n", file.Platform)
			}
			if o.files[file.Name], err = o.source.load(ctx, file); err != nil {
				return err
			}
		}
	}
	return o.planClusterUpgrade(ctx)
}

func (o *operation) checkCluster(ctx context.Context) error {
	if o.cluster.manager == nil {
		return nil
	}
	if o.wireGuard && o.cluster.swarm.WireGuard == nil {
		return errors.New(`--wireguard: the cluster exists without WireGuard: run "shoal swarm update --wireguard" first`)
	}
	version, err := daemonVersion(ctx, o.cluster.manager)
	switch version = release.Name(version); {
	case err != nil:
		return fmt.Errorf("read the version of %s: %w", o.cluster.name, err)
	case release.IsTooOld(version) && !o.upgradesOnlyNode():
		return fmt.Errorf("%s runs shoal %s: upgrade all nodes to %s first, with the client of %[3]s", o.cluster.name, version, release.OldestPeer)
	case release.IsOlder(o.source.Version, version):
		o.cli.Warnf("%s runs shoal %s, but new nodes get %s: see --release", o.cluster.name, version, o.source.Version)
	}
	return nil
}

// checkAddresses checks that a new host has the interface to advertise, and can reach the cluster.
func (o *operation) checkAddresses(h *host) error {
	if o.advertiseAddr != "" && !isIPAddress(o.advertiseAddr) {
		const script = `[ -e "/sys/class/net/$1/address" ] || { echo the interfaces are $(ls /sys/class/net) >&2; exit 1; }`
		if _, err := h.shell.run(script, o.advertiseAddr); err != nil {
			return fmt.Errorf("--advertise-addr %q is not a network interface of the host: %w", o.advertiseAddr, err)
		}
	}
	if o.cluster.manager == nil {
		return nil
	}
	_, err := o.joinAddress(h)
	return err
}

func (o *operation) newHosts() []*host {
	return filter(o.hosts, func(h *host) bool { return h.plan.action.addsNode() })
}

func (o *operation) managerHosts() []*host {
	return filter(o.hosts, func(h *host) bool { return h.facts.swarm.ControlAvailable })
}

func withAction(hosts []*host, a action) []*host {
	return filter(hosts, func(h *host) bool { return h.plan.action == a })
}

func (o *operation) changesAnything() bool {
	changed := filter(o.hosts, func(h *host) bool { return h.plan.action != keep || h.plan.publicAddr.IsValid() })
	return o.login != nil || len(changed) > 0
}

// upgradesOnlyNode reports whether the operation's only host is the cluster's only node, so that two releases never meet.
func (o *operation) upgradesOnlyNode() bool {
	return len(o.cluster.nodes) == 1 && len(o.hosts) == 1 && o.hosts[0].facts.isMember()
}
