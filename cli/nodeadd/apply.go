package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	swarmcli "github.com/shoal-cluster/shoal/cli/swarm"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// apply carries out the plan. A failed upgrade stops everything, but a new host that fails does not stop the others.
func (o *operation) apply(ctx context.Context) error {
	if err := o.upgradeAll(ctx); err != nil {
		return err
	}
	installed, installErr := eachHost(o.newHosts(), maxParallel, func(h *host) error { return o.setUp(ctx, h) })
	if first := o.hosts[0]; first.plan.action == create {
		if !slices.Contains(installed, first) {
			return installErr
		}
		if err := o.createCluster(ctx, first); err != nil {
			return errors.Join(installErr, first.wrap(err))
		}
	}
	hasDocker := func(h *host) bool { return h.nodeID != "" || slices.Contains(installed, h) }
	_, groupErr := eachHost(filter(o.hosts, hasDocker), maxParallel, o.addToGroup)
	loginErr := errors.Join(groupErr, o.logIn(ctx))
	members := filter(o.hosts, func(h *host) bool { return h.nodeID != "" })
	_, recordErr := eachHost(members, 1, func(h *host) error { return o.recordPublicAddr(ctx, h) })
	read := func() error { return o.cluster.read(ctx) }
	if err := waitFor(ctx, healthTimeout, read); err != nil {
		return errors.Join(installErr, loginErr, recordErr, err)
	}
	join := func(h *host) error { return o.join(ctx, h) }
	managers, managerErr := eachHost(withAction(installed, joinAsManager), 1, join) // Each one changes the quorum.
	workers, workerErr := eachHost(withAction(installed, joinAsWorker), maxParallel, join)
	// Nodes that stay as they are get checked, too: an earlier run may have failed at this step.
	nodes := slices.Concat(withAction(o.hosts, keep), managers, workers)
	_, verifyErr := eachHost(nodes, maxParallel, func(h *host) error { return o.verify(ctx, h) })
	readErr := waitFor(ctx, checkTimeout, read)
	if loginErr == nil && readErr == nil {
		o.saveDestinations(ctx)
	}
	return errors.Join(installErr, loginErr, recordErr, managerErr, workerErr, verifyErr, readErr)
}

// setUp brings a new host to the point at which it can join.
func (o *operation) setUp(ctx context.Context, h *host) error {
	if h.plan.installsShoal() {
		if err := o.upload(h); err != nil {
			return err
		}
	}
	// Docker comes first, because the daemon gives its socket to the group docker when it starts.
	if h.plan.installsDocker {
		o.report(h, "installing Docker")
		if _, err := h.shell.run(dockerScript, h.facts.packageManager); err != nil {
			return fmt.Errorf("install Docker with %s: %w", h.facts.packageManager, err)
		}
		if _, err := h.shell.run("! systemctl is-active --quiet shoal || systemctl restart shoal"); err != nil {
			return fmt.Errorf("restart shoal: %w", err)
		}
	}
	if h.plan.installsShoal() {
		if err := o.install(h); err != nil {
			return err
		}
	}
	if _, err := h.shell.run(startScript); err != nil {
		return fmt.Errorf("start shoal and Docker: %w", err)
	}
	return h.checkMachine(ctx)
}

func (o *operation) upload(h *host) (err error) {
	content := o.files[h.plan.file.Name]
	o.report(h, "uploading shoal %s (%d MB)", o.source.Version, len(content)>>20)
	// The binary is tried in this directory, and /tmp may forbid running programs.
	if h.staged, err = h.shell.tempDir("/usr/lib"); err == nil {
		_, err = h.shell.runWithInput(content, stageScript, h.staged, string(h.plan.file.Kind), checksum(content))
	}
	if err != nil {
		return fmt.Errorf("upload %s: %w", h.plan.file.Name, err)
	}
	return nil
}

func (o *operation) install(h *host) error {
	o.report(h, "installing shoal %s", o.source.Version)
	prefix, _ := h.facts.prefix()
	if _, err := h.shell.run(installScript, h.staged, string(h.plan.file.Kind), prefix); err != nil {
		return fmt.Errorf("install shoal %s: %w", o.source.Version, err)
	}
	return nil
}

// firstAddress returns what the first manager of a new cluster advertises, or "" to let its daemon choose.
func (o *operation) firstAddress() string {
	reached := o.hosts[0].account.serverAddr
	if o.advertiseAddr == "" && reached.Is4() && reached.IsGlobalUnicast() {
		return reached.String()
	}
	return o.advertiseAddr
}

func (o *operation) createCluster(ctx context.Context, h *host) (err error) {
	var request api.InitRequest
	request.ListenAddr, request.AdvertiseAddr = command.DefaultListenAddr, o.firstAddress()
	if o.isWireGuardChosen {
		request.ChooseWireGuard(o.wireGuard)
	}
	h.nodeID, err = client.PostDocker[string](ctx, h.api(), "/swarm/init", request)
	if err != nil && request.AdvertiseAddr == "" {
		return fmt.Errorf("create the cluster without --advertise-addr: %w", err)
	}
	if err != nil {
		return fmt.Errorf("create the cluster: %w", err)
	}
	o.cluster.manager = h.api()
	o.report(h, "created the cluster")
	return nil
}

// joinAddress returns the address of a manager that the host can connect to.
func (o *operation) joinAddress(h *host) (string, error) {
	// Each entry has the addresses of one manager. Public addresses come last, so that hosts in one network use that network.
	var direct, public [][]string
	for _, node := range o.cluster.nodes {
		if node.ManagerStatus == nil || node.ManagerStatus.Reachability != swarm.ReachabilityReachable {
			continue
		}
		direct = append(direct, swarmcli.JoinAddresses(node, o.cluster.swarm))
		if address := swarmcli.PublicJoinAddress(o.withPlannedAddr(node)); address != "" {
			public = append(public, []string{address})
		}
	}
	remedy := "open this TCP port between the hosts"
	if len(public) > 0 && o.cluster.swarm.WireGuard == nil {
		public = nil // The host could join there, but nodes would then use their private addresses.
		remedy += `, or run "shoal swarm update --wireguard" if they are in different networks`
	}
	var tried []string
	for _, addresses := range append(direct, public...) {
		for _, address := range addresses {
			ip, port, err := net.SplitHostPort(address)
			if err == nil {
				_, err = h.shell.run(connectScript, ip, port)
			}
			if err == nil || errors.Is(err, errDisconnected) {
				return address, err
			}
			tried = append(tried, address)
			// A host that has IPv4 must not join over IPv6 only because a firewall blocks IPv4.
			if !strings.Contains(err.Error(), "Network is unreachable") {
				break
			}
		}
	}
	return "", fmt.Errorf("cannot connect to a manager at %s: %s", strings.Join(tried, " or "), remedy)
}

func (o *operation) join(ctx context.Context, h *host) error {
	address, err := o.joinAddress(h)
	if err != nil {
		return err
	}
	role, token := swarm.NodeRoleWorker, o.cluster.swarm.JoinTokens.Worker
	if h.plan.action == joinAsManager {
		role, token = swarm.NodeRoleManager, o.cluster.swarm.JoinTokens.Manager
	}
	request := swarm.JoinRequest{
		ListenAddr: command.DefaultListenAddr, AdvertiseAddr: o.advertiseAddr, RemoteAddrs: []string{address}, JoinToken: token,
	}
	if _, err := client.PostDocker[endpoint.None](ctx, h.api(), "/swarm/join", request); err != nil {
		return fmt.Errorf("join the cluster at %s: %w", address, err)
	}
	info, err := swarmInfo(ctx, h.api())
	if err != nil {
		return err
	}
	h.nodeID = info.NodeID
	if err := o.recordPublicAddr(ctx, h); err != nil {
		return err
	}
	if err := o.waitUntilReady(ctx, h); err != nil {
		return err
	}
	o.report(h, "joined as a %s", role)
	return nil
}
