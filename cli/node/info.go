package node

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// engineInfo is the response to GET /info: the Docker engine's information, plus shoal's swarm state and
// shoal-specific fields.
type engineInfo struct {
	system.Info
	// Shoal holds shoal-specific information, such as which data plane forwards traffic for published ports.
	Shoal map[string]any `json:",omitempty"`
}

// InfoCommand returns the "shoal info" command.
func InfoCommand() command.Spec {
	return command.Spec{
		Name: "info", Usage: "Display information on this node, its swarm and its engine", Arity: command.None, Run: runInfo,
		Flags:    flags.Set{flags.Text("format", "f", format.InspectUsage)},
		Examples: infoExamples,
	}
}

func runInfo(ctx context.Context, cli *command.CLI, in command.Input) error {
	info, err := readInfo(ctx, cli)
	if err != nil {
		return err
	}
	if in.Changed("format") {
		return format.One(cli.Out, in.Text("format"), info)
	}
	for _, warning := range append(slices.Clone(info.Warnings), info.Swarm.Warnings...) {
		command.PrintWarning(cli.Err, visible.Lines(warning))
	}
	return printInfo(cli.Out, cli.Build.Version, cli.Host(), info)
}

// readInfo requests /info twice: with Docker's client, and then directly, because Docker's client drops
// shoal's additional fields.
func readInfo(ctx context.Context, cli *command.CLI) (engineInfo, error) {
	var info engineInfo
	api, err := cli.API()
	if err != nil {
		return info, err
	}
	if info.Info, err = api.Info(ctx); err != nil {
		return info, err
	}
	type extension struct{ Shoal map[string]any }
	more, err := client.GetDocker[extension](ctx, cli.Cluster(), "/v"+api.ClientVersion()+"/info")
	if err != nil {
		return info, err
	}
	info.Shoal = more.Shoal
	return info, nil
}

func printInfo(w io.Writer, version, host string, info engineInfo) error {
	var p format.Page
	p.Line("Client:")
	p.Line(" Version:    %s", version)
	p.Line(" Host:       %s", host)
	p.Line("\nServer:")
	p.Line(" Containers: %d", info.Containers)
	p.Line("  Running: %d", info.ContainersRunning)
	p.Line("  Paused: %d", info.ContainersPaused)
	p.Line("  Stopped: %d", info.ContainersStopped)
	p.Line(" Images: %d", info.Images)
	p.Line(" Server Version: %s", info.ServerVersion)
	p.Line(" Storage Driver: %s", info.Driver)
	p.Line(" Logging Driver: %s", info.LoggingDriver)
	p.Line(" Cgroup Driver: %s", info.CgroupDriver)
	if info.CgroupVersion != "" {
		p.Line(" Cgroup Version: %s", info.CgroupVersion)
	}
	if len(info.Shoal) > 0 {
		p.Line(" Shoal:")
		for _, key := range slices.Sorted(maps.Keys(info.Shoal)) {
			p.Line("  %s: %v", words(key), info.Shoal[key])
		}
	}
	writeSwarm(&p, info.Swarm)
	p.Line(" Kernel Version: %s", info.KernelVersion)
	p.Line(" Operating System: %s", info.OperatingSystem)
	p.Line(" OSType: %s", info.OSType)
	p.Line(" Architecture: %s", info.Architecture)
	p.Line(" CPUs: %d", info.NCPU)
	p.Line(" Total Memory: %s", units.BytesSize(float64(info.MemTotal)))
	p.Line(" Name: %s", info.Name)
	p.Line(" ID: %s", info.ID)
	p.Line(" Docker Root Dir: %s", info.DockerRootDir)
	if len(info.Labels) > 0 {
		p.Line(" Labels:")
		for _, label := range info.Labels {
			p.Line("  %s", label)
		}
	}
	p.Line("")
	return p.Flush(w)
}

// writeSwarm prints the same swarm lines as "docker info", because users grep for them.
func writeSwarm(p *format.Page, s swarm.Info) {
	p.Line(" Swarm: %s", s.LocalNodeState)
	if s.LocalNodeState == swarm.LocalNodeStateInactive || s.LocalNodeState == swarm.LocalNodeStateLocked || s.LocalNodeState == "" {
		return
	}
	p.Line("  NodeID: %s", s.NodeID)
	if s.Error != "" {
		p.Line("  Error: %s", s.Error)
	}
	p.Line("  Is Manager: %t", s.ControlAvailable)
	if c := s.Cluster; c != nil && s.ControlAvailable && s.Error == "" && s.LocalNodeState != swarm.LocalNodeStateError {
		writeCluster(p, s, c)
	}
	p.Line("  Node Address: %s", s.NodeAddr)
	if len(s.RemoteManagers) > 0 {
		var addrs []string
		for _, m := range s.RemoteManagers {
			addrs = append(addrs, m.Addr)
		}
		slices.Sort(addrs)
		p.Line("  Manager Addresses:")
		for _, addr := range addrs {
			p.Line("   %s", addr)
		}
	}
}

func writeCluster(p *format.Page, s swarm.Info, c *swarm.ClusterInfo) {
	p.Line("  ClusterID: %s", c.ID)
	p.Line("  Managers: %d", s.Managers)
	p.Line("  Nodes: %d", s.Nodes)
	if len(c.DefaultAddrPool) > 0 {
		p.Line("  Default Address Pool: %s", strings.Join(c.DefaultAddrPool, "  "))
		p.Line("  SubnetSize: %d", c.SubnetSize)
	}
	if c.DataPathPort > 0 {
		p.Line("  Data Path Port: %d", c.DataPathPort)
	}
	p.Line("  Orchestration:")
	limit := int64(0)
	if l := c.Spec.Orchestration.TaskHistoryRetentionLimit; l != nil {
		limit = *l
	}
	p.Line("   Task History Retention Limit: %d", limit)
	p.Line("  Raft:")
	p.Line("   Snapshot Interval: %d", c.Spec.Raft.SnapshotInterval)
	if keep := c.Spec.Raft.KeepOldSnapshots; keep != nil {
		p.Line("   Number of Old Snapshots to Retain: %d", *keep)
	}
	p.Line("   Heartbeat Tick: %d", c.Spec.Raft.HeartbeatTick)
	p.Line("   Election Tick: %d", c.Spec.Raft.ElectionTick)
	p.Line("  Dispatcher:")
	p.Line("   Heartbeat Period: %s", units.HumanDuration(c.Spec.Dispatcher.HeartbeatPeriod))
	if after := c.Spec.Labels[api.DownAfterLabel]; after != "" {
		p.Line("   Node Down After: %s", after)
	}
	p.Line("  CA Configuration:")
	p.Line("   Expiry Duration: %s", units.HumanDuration(c.Spec.CAConfig.NodeCertExpiry))
	p.Line("   Force Rotate: %d", c.Spec.CAConfig.ForceRotate)
	if len(c.Spec.CAConfig.ExternalCAs) > 0 {
		p.Line("   External CAs:")
		for _, ca := range c.Spec.CAConfig.ExternalCAs {
			p.Line("     %s: %s", ca.Protocol, ca.URL)
		}
	}
	p.Line("  Autolock Managers: %t", c.Spec.EncryptionConfig.AutoLockManagers)
	p.Line("  Root Rotation In Progress: %t", c.RootRotationInProgress)
	if all := c.Spec.Labels[api.AddressesLabel]; all != "" {
		p.Line("  Addresses: %s", strings.ReplaceAll(all, ";", "  "))
	}
	if limit := c.Spec.Labels["shoal.image-limit"]; limit != "" {
		p.Line("  Image Limit: %s", limit)
	}
	if mark := c.Spec.Labels["shoal.image-gc"]; mark != "" {
		p.Line("  Image GC: %s", mark)
	}
	if d := c.Spec.TaskDefaults.LogDriver; d != nil {
		p.Line("  Default Log Driver: %s", d.Name)
	}
	if keep := c.Spec.Labels[api.LogsKeepLabel]; keep != "" {
		p.Line("  Log Retention: %s", keep)
	}
	if size := c.Spec.Labels[api.LogsSizeLabel]; size != "" {
		p.Line("  Log Size Per Service: %s", size)
	}
	if share := c.Spec.Labels[api.LogsDiskLabel]; share != "" {
		p.Line("  Log Disk Share: %s", share)
	}
}

// words splits a JSON key into words: DataPlane becomes "Data Plane".
func words(key string) string {
	var out strings.Builder
	for i, r := range key {
		if i > 0 && r >= 'A' && r <= 'Z' && key[i-1] >= 'a' && key[i-1] <= 'z' {
			out.WriteByte(' ')
		}
		out.WriteRune(r)
	}
	return out.String()
}
