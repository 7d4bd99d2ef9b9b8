package nodeadd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/maintenance"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// upgradeAll has the cluster upgrade the nodes, as "shoal swarm upgrade" does. The nodes that it cannot upgrade come
// first, so that its run holds back the cluster version until the last node works.
func (o *operation) upgradeAll(ctx context.Context) error {
	if err := o.upgradeOverSSH(ctx, o.sshUpgrades()); err != nil {
		return err
	}
	hosts := o.clusterUpgrades()
	if len(hosts) == 0 {
		return nil
	}
	if err := o.runClusterUpgrade(ctx, hosts); err != nil {
		return err
	}
	// Without a package, the cluster's upgrade replaces only the binary, and not the unit or the manual pages.
	return o.upgradeOverSSH(ctx, filter(hosts, func(h *host) bool { return h.plan.file.Kind == release.Archive }))
}

func (o *operation) clusterUpgrades() []*host {
	return filter(withAction(o.hosts, upgrade), func(h *host) bool { return h.plan.byCluster })
}

func (o *operation) sshUpgrades() []*host {
	return filter(withAction(o.hosts, upgrade), func(h *host) bool { return !h.plan.byCluster })
}

// planClusterUpgrade asks the leader for a dry run, and leaves the nodes that it would skip to the upgrade over SSH.
// These have opted out of upgrades by the managers.
func (o *operation) planClusterUpgrade(ctx context.Context) error {
	hosts := o.clusterUpgrades()
	if len(hosts) == 0 {
		return nil
	}
	request := o.upgradeRequest(hosts)
	request.DryRun = true
	plan, err := o.cluster.manager.UpgradeNodes(ctx, request)
	if err != nil {
		return err
	}
	for _, h := range hosts {
		h.plan.byCluster = slices.ContainsFunc(plan.Nodes, func(n api.PlannedNode) bool { return n.NodeID == h.nodeID })
	}
	return nil
}

// upgradeRequest returns the request that upgrades these hosts, and no other node.
func (o *operation) upgradeRequest(hosts []*host) api.UpgradeRequest {
	request := api.UpgradeRequest{Version: o.source.Version, DataFormat: o.source.DataFormat, Checksums: map[string]string{}, Parallelism: 1}
	for _, h := range hosts {
		file := h.plan.file
		request.Checksums[release.FileName(o.source.Version, file.Platform, file.Kind)] = checksum(o.files[file.Name])
	}
	for _, n := range o.cluster.nodes {
		if !slices.ContainsFunc(hosts, func(h *host) bool { return h.nodeID == n.ID }) {
			request.Skip = append(request.Skip, n.ID)
		}
	}
	return request
}

func checksum(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func (o *operation) runClusterUpgrade(ctx context.Context, hosts []*host) error {
	receivers := map[string][]string{} // node IDs, by file name
	for _, h := range hosts {
		receivers[h.plan.file.Name] = append(receivers[h.plan.file.Name], h.nodeID)
	}
	for name, ids := range receivers {
		content := o.files[name]
		fmt.Fprintf(o.progress, "Sending %s to the nodes (%d MB)\n", name, len(content)>>20)
		for nodes := range slices.Chunk(ids, maintenance.NodesPerUpload) {
			params := endpoint.StageParams{Version: o.source.Version, SHA256: checksum(content), Nodes: nodes}
			if err := maintenance.Stage(ctx, o.cluster.manager, params, bytes.NewReader(content)); err != nil {
				return err
			}
		}
	}
	// This also reads the nodes that have joined since the plan, which the request must skip, too.
	if err := waitFor(ctx, healthTimeout, func() error { return o.checkReadyToUpgrade(ctx, o.sshUpgrades()) }); err != nil {
		return err
	}
	key, err := o.unlockKey(ctx)
	if err != nil {
		return err
	}
	plan, err := o.cluster.manager.UpgradeNodes(ctx, o.upgradeRequest(hosts))
	if err != nil {
		return err
	}
	if plan.RunID != "" {
		if err := o.followUpgrade(ctx, plan.RunID, key); err != nil {
			return err
		}
	}
	// A run also completes if it has skipped a node that has opted out meanwhile.
	_, err = eachHost(hosts, maxParallel, func(h *host) error {
		return waitFor(ctx, checkTimeout, func() error { return h.checkVersion(ctx, o.source.Version) })
	})
	return err
}

// checkReadyToUpgrade reads the cluster, and returns an error if no further node may restart.
func (o *operation) checkReadyToUpgrade(ctx context.Context, upgraded []*host) error {
	if err := o.cluster.read(ctx); err != nil {
		return err
	}
	if err := o.cluster.checkNoMaintenance(ctx); err != nil {
		return err
	}
	// A node that needs no upgrade may be the one at which an earlier command has stopped.
	for _, h := range append(withAction(o.hosts, keep), upgraded...) {
		if err := checkNode(o.cluster.nodes, h.nodeID); err != nil {
			return h.wrap(err)
		}
	}
	return nil
}

// followUpgrade shows the progress of the cluster's upgrade, and unlocks the managers among the hosts when they restart.
func (o *operation) followUpgrade(ctx context.Context, runID string, key secret.Value) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	managers := o.managerHosts()
	err := maintenance.Follow(ctx, o.cli, runID, func(ctx context.Context) (api.MaintenanceStatus, error) {
		// Other errors are expected while a daemon restarts. The run reports a manager that stays locked.
		_, unlockErr := eachHost(managers, maxParallel, func(h *host) error { return h.unlockIfLocked(ctx, key) })
		status, err := o.cluster.manager.Maintenance(ctx)
		if all := errors.Join(unlockErr, err); errors.Is(all, errDisconnected) {
			cancel(all)
		}
		return status, err
	})
	if cause := context.Cause(ctx); errors.Is(cause, errDisconnected) {
		return errors.Join(cause, err)
	}
	return err
}

// awaitEarlierUpgrade follows a running upgrade to the same version, which an interrupted command may have started, and
// then inspects the hosts again.
func (o *operation) awaitEarlierUpgrade(ctx context.Context) error {
	if o.cluster.manager == nil || !slices.ContainsFunc(o.hosts, func(h *host) bool { return h.facts.isMember() }) {
		return nil
	}
	status, _ := o.cluster.manager.Maintenance(ctx) // checkNoMaintenance reports the error, if it matters.
	if !status.Run.IsRunning() || status.Run.Version != o.source.Version {
		return nil
	}
	key, err := o.unlockKey(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(o.progress, "Waiting for the running upgrade to %s\n", o.source.Version)
	if err := o.followUpgrade(ctx, status.Run.ID, key); err != nil {
		return err
	}
	if _, err := eachHost(o.hosts, maxParallel, func(h *host) error { return h.inspect(ctx) }); err != nil {
		return err
	}
	return o.cluster.read(ctx)
}

// unlockKey returns the key that the managers among the hosts need after a restart, or nothing if they need none.
func (o *operation) unlockKey(ctx context.Context) (secret.Value, error) {
	if len(o.managerHosts()) == 0 || !o.cluster.swarm.Spec.EncryptionConfig.AutoLockManagers {
		return secret.Value{}, nil
	}
	response, err := client.GetDocker[struct{ UnlockKey secret.Value }](ctx, o.cluster.manager, "/swarm/unlockkey")
	if err != nil {
		return secret.Value{}, fmt.Errorf("read the unlock key: %w", err)
	}
	return response.UnlockKey, nil
}

func (h *host) unlockIfLocked(ctx context.Context, key secret.Value) error {
	if key.IsZero() {
		return nil
	}
	info, err := swarmInfo(ctx, h.api())
	if err == nil && info.LocalNodeState == swarm.LocalNodeStateLocked {
		_, err = client.PostDocker[endpoint.None](ctx, h.api(), "/swarm/unlock", swarm.UnlockRequest{UnlockKey: key.Reveal()})
	}
	if err != nil {
		return fmt.Errorf(`unlock the manager: %w; run "shoal swarm unlock" there`, err)
	}
	return nil
}

func (h *host) checkVersion(ctx context.Context, want string) error {
	version, err := daemonVersion(ctx, h.api())
	if err == nil && !isSameVersion(version, want) {
		return fmt.Errorf("after the installation, the daemon has version %s instead of %s", version, want)
	}
	return err
}
