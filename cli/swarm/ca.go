package swarm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/cluster/api"
	shoalclient "github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

func caFlags() flags.Set {
	return flags.Set{
		flags.Var("ca-cert", "", "pem-file", "Path to the PEM-formatted root CA certificate to use for the new cluster", command.ReadPEM),
		flags.Var("ca-key", "", "pem-file", "Path to the PEM-formatted root CA key to use for the new cluster", command.ReadPEM),
		flags.Duration("cert-expiry", "Validity period for node certificates (ns|us|ms|s|m|h)").WithDefault("2160h0m0s"),
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the root rotation to converge"),
		externalCAFlag(),
		flags.Bool("quiet", "q", "Suppress progress output"),
		flags.Bool("rotate", "", "Rotate the swarm CA - if no certificate or key are provided, new ones will be generated"),
	}
}

func runCA(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	if !in.Bool("rotate") {
		cluster, err := api.SwarmInspect(ctx)
		if err != nil {
			return err
		}
		for _, name := range []string{"ca-cert", "ca-key", "cert-expiry", "external-ca"} {
			if in.Changed(name) {
				return fmt.Errorf("`--%s` flag requires the `--rotate` flag to update the CA", name)
			}
		}
		return printRoot(cli, cluster)
	}
	rotate := func(spec *swarm.Spec) error { return rotateSpec(in.Set, spec) }
	if _, err := changeCluster(ctx, api, swarm.UpdateFlags{}, rotate); err != nil {
		return err
	}
	if in.Bool("detach") {
		return nil
	}
	out := cli.Out
	if in.Bool("quiet") {
		out = io.Discard
	}
	cluster, err := awaitRotation(ctx, api, cli.Cluster().Changes(), progress.NewRotation(out))
	if err != nil {
		return err
	}
	if in.Bool("quiet") {
		return nil
	}
	return printRoot(cli, cluster)
}

// rotateSpec changes the swarm spec to request a new root CA, which is either given in the flags or generated.
func rotateSpec(f flags.Set, spec *swarm.Spec) error {
	external := len(flags.Get[[]*swarm.ExternalCA](f, "external-ca")) > 0
	switch {
	case external && !f.Changed("ca-cert"):
		return errors.New(
			"rotating to an external CA requires the `--ca-cert` flag to specify the external CA's cert - to add an external CA with the current root CA certificate, use the `update` command instead",
		)
	case f.Changed("ca-cert") && !external && !f.Changed("ca-key"):
		return errors.New("the --ca-cert flag requires that a --ca-key flag and/or --external-ca flag be provided as well")
	}
	applyFlags(f, spec)
	spec.CAConfig.SigningCACert, spec.CAConfig.SigningCAKey = f.Text("ca-cert"), f.Text("ca-key")
	if !f.Changed("ca-cert") && !f.Changed("ca-key") {
		spec.CAConfig.ForceRotate++
	}
	return nil
}

// awaitRotation shows progress until every node has a certificate from the new root CA and trusts no other root CA.
// It outlasts a restart of the daemon, because a user who repeated the command would start a second rotation.
func awaitRotation(ctx context.Context, api client.APIClient, changes *shoalclient.Changes, show *progress.Rotation) (swarm.Swarm, error) {
	for {
		cluster, done, err := showRotation(ctx, api, show)
		switch {
		case client.IsErrConnectionFailed(err) && changes.Failed() < command.UnreachableFor:
		case done || err != nil:
			return cluster, err
		}
		if !changes.Wait(ctx) {
			return cluster, ctx.Err()
		}
	}
}

// showRotation shows the current progress of a rotation, and reports whether the rotation is complete.
func showRotation(ctx context.Context, api client.APIClient, show *progress.Rotation) (cluster swarm.Swarm, done bool, err error) {
	if cluster, err = api.SwarmInspect(ctx); err != nil {
		return cluster, false, err
	}
	nodes, err := api.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return cluster, false, err
	}
	done, err = show.Show(cluster.ClusterInfo, nodes)
	return cluster, done, err
}

func printRoot(cli *command.CLI, cluster swarm.Swarm) error {
	if cluster.TLSInfo.TrustRoot == "" {
		//nolint:staticcheck // ST1005: these are Docker's words
		return errors.New("No CA information available")
	}
	fmt.Fprintln(visible.Raw(cli.Out), strings.TrimSpace(cluster.TLSInfo.TrustRoot))
	return nil
}

func defaultIPv6Flag() *flags.Flag {
	return flags.Bool("default-ipv6", "", "Enable IPv6 on new networks unless they disable it (true|false)")
}

// setDefaultIPv6 sends the value of --default-ipv6 to the managers if the flag was given.
func setDefaultIPv6(ctx context.Context, cli *command.CLI, f flags.Set) error {
	if !f.Changed("default-ipv6") {
		return nil
	}
	_, err := cli.Cluster().SetDefaultIPv6(ctx, api.DefaultIPv6{Enabled: f.Bool("default-ipv6")})
	return err
}

func downAfterFlag() *flags.Flag {
	const usage = "How long a node may be unresponsive before it is marked Down and its tasks are replaced, such as 15s; " +
		"0 marks it Down as soon as its host is unreachable"
	return flags.Var("node-down-after", "", "duration", usage, downAfter)
}

// downAfter parses --node-down-after. It returns "" for zero, which removes the setting.
func downAfter(value string) (string, error) {
	if value == "" { // Reject an empty value, so that an unset shell variable does not remove the setting.
		return "", errors.New("must be a duration such as 15s, or 0 for the default")
	}
	if d, err := parse.Duration(value); err == nil && d == 0 {
		return "", nil
	}
	_, err := api.ParseDownAfter(value)
	return value, err
}
