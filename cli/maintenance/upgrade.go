package maintenance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// NodesPerUpload keeps the URL of an upload short.
const NodesPerUpload = 100

// UpgradeCommand returns "shoal swarm upgrade".
func UpgradeCommand() command.Spec {
	return command.Spec{
		Name: "upgrade", Args: "FILE|URL", Usage: "Upgrade shoal on all nodes with a rolling restart of their daemons",
		Arity: command.One, Run: runUpgrade,
		Flags: append(runFlags(),
			flags.Bool("allow-downgrade", "", "Also install the release on nodes that run a newer version"),
			flags.Text("key", "", "Public key (PEM file) that must have signed the release"),
			flags.Int("parallelism", "Number of workers to upgrade at the same time (default a tenth of the workers)"),
		),
		Examples: []command.Example{
			{Purpose: "Upgrade to the release in a directory", Command: "shoal swarm upgrade ./dist"},
			{Purpose: "Download a release and verify it", Command: "shoal swarm upgrade --key shoal.pub https://example.com/shoal"},
			{Purpose: "Skip a node that is down", Command: "shoal swarm upgrade --skip node3 ./dist"},
		},
	}
}

func runUpgrade(ctx context.Context, cli *command.CLI, in command.Input) error {
	source, err := openRelease(ctx, cli, in)
	if err != nil {
		return err
	}
	request := api.UpgradeRequest{
		MaintenanceOptions: dryRunOptions(in),
		Version:            source.Version,
		DataFormat:         source.DataFormat,
		Checksums:          map[string]string{},
		Parallelism:        int(flags.Get[int64](in.Set, "parallelism")),
		AllowDowngrade:     in.Bool("allow-downgrade"),
	}
	for _, file := range source.Files {
		request.Checksums[file.Name] = file.SHA256
	}
	plan, err := cli.Cluster().UpgradeNodes(ctx, request)
	if err != nil {
		return err
	}
	if err := CheckClusterVersion(ctx, cli.Cluster(), source.Version); err != nil {
		return err
	}
	if yes, err := approve(cli, in, "Upgrade to "+source.Version, plan); !yes {
		return err
	}
	if err := sendFiles(ctx, cli, source, plan); err != nil {
		return err
	}
	request.DryRun = false
	if plan, err = cli.Cluster().UpgradeNodes(ctx, request); err != nil {
		return err
	}
	return afterStart(ctx, cli, in, plan)
}

// CheckClusterVersion returns an error if a cluster may still have nodes that cannot work with the release to install.
// The leader cannot check that, because it does not know what later releases support.
func CheckClusterVersion(ctx context.Context, manager *client.Client, target string) error {
	version, err := release.ParseVersion(target)
	if err != nil || api.NewClusterVersion(version.Major, version.Minor) <= api.OldestVersion {
		return err
	}
	status, err := manager.Maintenance(ctx)
	if err != nil || status.ClusterVersion >= api.OldestVersion {
		return err
	}
	return fmt.Errorf(`shoal %s needs cluster version %s: upgrade all nodes to %s first, remove the nodes that no longer exist, `+
		`and check the version with "shoal swarm maintenance"`, target, api.OldestVersion, release.OldestPeer)
}

func openRelease(ctx context.Context, cli *command.CLI, in command.Input) (*release.Release, error) {
	location := in.Args[0]
	if !in.Changed("key") {
		if strings.HasPrefix(strings.ToLower(location), "http://") {
			return nil, errors.New("a release from an http:// URL can be changed on its way: verify it with --key, or use https://")
		}
		command.PrintWarning(cli.Err, "Warning: without --key, only the release's checksums are verified, not its signature")
		return release.Open(ctx, location, nil)
	}
	key, err := release.ReadPublicKey(in.Text("key"))
	if err != nil {
		return nil, err
	}
	return release.Open(ctx, location, key)
}

// sendFiles verifies all files that the nodes need, and then sends them.
func sendFiles(ctx context.Context, cli *command.CLI, source *release.Release, plan api.MaintenancePlan) error {
	receivers := map[string][]string{} // node IDs, by file name
	for _, n := range plan.Nodes {
		if !n.Staged {
			receivers[n.File] = append(receivers[n.File], n.NodeID)
		}
	}
	files := slices.DeleteFunc(slices.Clone(source.Files), func(f release.File) bool { return receivers[f.Name] == nil })
	dir, err := os.MkdirTemp("", "shoal-upgrade-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, file := range files {
		if _, err := source.Fetch(ctx, file, dir); err != nil {
			return err
		}
	}
	for _, file := range files {
		fmt.Fprintf(cli.Out, "Sending %s to the nodes\n", file.Name)
		for nodes := range slices.Chunk(receivers[file.Name], NodesPerUpload) {
			params := endpoint.StageParams{Version: source.Version, SHA256: file.SHA256, Nodes: nodes}
			if err := upload(ctx, cli, filepath.Join(dir, file.Name), params); err != nil {
				return err
			}
		}
	}
	return nil
}

func upload(ctx context.Context, cli *command.CLI, path string, params endpoint.StageParams) error {
	content, err := os.Open(path)
	if err != nil {
		return err
	}
	defer content.Close()
	return Stage(ctx, cli.Cluster(), params, content)
}
