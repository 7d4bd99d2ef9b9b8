package swarm

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

func updateFlags() flags.Set {
	return append(slices.Concat(oidcFlags(), addressFlags(), logDriverFlags(), logLimitFlags(), wireGuardFlags()),
		flags.Text("maintenance-window", "", `Time window for automatic reboots of nodes whose updates require a reboot, `+
			`such as "Sat,Sun 02:00-05:00 Europe/Berlin"; "" disables them`),
		flags.Text("acme-email", "", "Contact email address for the certificate authority (CA) that issues certificates for automatic HTTPS"),
		flags.Var("acme-root", "", "pem-file", "Path to the root certificate that verifies the server of a private ACME "+
			"certificate authority (CA)", command.ReadPEM),
		flags.Text("acme-url", "", "ACME directory URL of the certificate authority (CA) for automatic HTTPS (default Let's Encrypt)"),
		flags.Bool("allow-privileged", "", "Allow services to use privileged containers, devices and GPUs (true|false)"),
		flags.Text("audit-keep", "", "How long the audit log keeps entries, such as 12h; 0 disables the audit log (default 90d)"),
		flags.Text("audit-size", "", "Maximum compressed size of the audit log (default 16m)"),
		flags.Text("audit-to", "", `Also send the audit log to syslog://HOST, file:///PATH or an HTTP endpoint; "" disables forwarding`),
		flags.Duration("backup-every", "Make \"shoal doctor\" warn if the last backup is older than this (s|m|h); 0s disables the warning"),
		flags.Bool("autolock", "", "Change manager autolocking setting (true|false)"),
		flags.Duration("cert-expiry", "Validity period for node certificates (ns|us|ms|s|m|h)").WithDefault("2160h0m0s"),
		apiPortFlag(),
		defaultIPv6Flag(),
		flags.Duration("dispatcher-heartbeat", "Dispatcher heartbeat period (ns|us|ms|s|m|h)").WithDefault("5s"),
		flags.Text("domain", "", "Domain below which services with shoal.http=auto get their URLs, such as apps.example.com; "+
			"it needs a wildcard DNS record"),
		externalCAFlag(),
		privateSourceFlag(),
		flags.Text("http-trusted-proxies", "", "Proxies in front of the built-in reverse proxy that are trusted to report the "+
			"client's IP address, such as 192.0.2.7,198.51.100.0/24"),
		flags.Var("image-gc", "", "percentage", "Remove unused images from nodes whose disk usage is above this percentage, such "+
			"as 80%, or off (85% in new swarms)", imageGC),
		flags.Var("image-limit", "", "string", "Maximum rate at which each node sends images to other nodes, such as 50MB/s; 0 for no limit", imageLimit),
		flags.Uint("max-snapshots", "Number of additional Raft snapshots to retain"),
		downAfterFlag(),
		flags.Bool("offline-secrets", "", "Let workers save secrets and the private keys of routes on disk, to serve after a "+
			"reboot without a quorum (true|false)"),
		flags.Uint("snapshot-interval", "Number of log entries between Raft snapshots").WithDefault("10000"),
		flags.Bool("traefik-labels", "", "Create routes in the built-in reverse proxy from the Traefik labels of services (true|false)"),
		flags.Int("task-history-limit", "Task history retention limit").WithDefault("5"),
		flags.Bool("volume-homes", "", "Keep new single-replica services on the node that has their volumes (true|false)"),
		flags.Text("ui", "", `Domain at which all nodes serve the web console, such as ops.example.com; "" disables it`),
		flags.Bool("ui-api", "", "Serve the API and the cluster's binary on the console's domain, too (true|false)"),
	)
}

func runUpdate(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	network, err := wireGuard(in.Set)
	if err != nil {
		return err
	}
	if network != nil {
		return moveToWireGuard(ctx, cli, in.Set)
	}
	wasLocked := false
	cluster, err := changeCluster(ctx, api, swarm.UpdateFlags{}, func(spec *swarm.Spec) error {
		wasLocked = spec.EncryptionConfig.AutoLockManagers
		return applyUpdateFlags(in, spec)
	})
	if err != nil {
		return err
	}
	if err := setDefaultIPv6(ctx, cli, in.Set); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, "Swarm updated.")
	if in.AnyChanged(oidcFlags().Names()...) {
		if err := showLogins(ctx, cli, cluster); err != nil {
			return err
		}
	}
	if in.Changed("address") {
		if err := showAddresses(ctx, cli, in.Set); err != nil {
			return err
		}
	}
	if in.Changed("ui") {
		if err := showConsole(cli, cluster.Spec.Labels); err != nil {
			return err
		}
	}
	if in.Bool("ui-api") {
		if err := showConsoleAPI(ctx, cli, cluster.Spec.Labels[consoleLabel]); err != nil {
			return err
		}
	}
	if !wasLocked && cluster.Spec.EncryptionConfig.AutoLockManagers {
		if err := showUnlockKey(ctx, cli); err != nil {
			return err
		}
	}
	if in.Changed("api-port") {
		return showAPIPort(ctx, cli, in.Text("api-port"))
	}
	return nil
}

// changeCluster updates the cluster's spec, and returns the cluster as it was sent. It starts again if another client or
// the managers themselves have changed the cluster meanwhile.
func changeCluster(ctx context.Context, api command.API, rotate swarm.UpdateFlags, change func(*swarm.Spec) error) (swarm.Swarm, error) {
	var cluster swarm.Swarm
	err := observe.Retry(func() (err error) {
		if cluster, err = api.SwarmInspect(ctx); err != nil {
			return err
		}
		if err := change(&cluster.Spec); err != nil {
			return err
		}
		return api.SwarmUpdate(ctx, cluster.Version, cluster.Spec, rotate)
	})
	return cluster, err
}

// applyUpdateFlags writes the flags of "swarm update" into the cluster's spec.
func applyUpdateFlags(in command.Input, spec *swarm.Spec) error {
	if in.Changed("autolock") {
		spec.EncryptionConfig.AutoLockManagers = in.Bool("autolock")
	}
	for _, name := range []string{"allow-privileged", "offline-secrets"} {
		if !in.Changed(name) {
			continue
		}
		yes := ""
		if in.Bool(name) {
			yes = "true"
		}
		setLabel(spec, "shoal."+name, yes)
	}
	if in.Changed("backup-every") {
		every := ""
		if d := flags.Get[time.Duration](in.Set, "backup-every"); d != 0 {
			every = d.String()
		}
		setLabel(spec, "shoal.backup-every", every)
	}
	if in.Changed("image-gc") {
		setLabel(spec, "shoal.image-gc", in.Text("image-gc"))
	}
	for _, flag := range []string{"traefik-labels", "volume-homes"} {
		if in.Changed(flag) {
			setLabel(spec, "shoal."+flag, strconv.FormatBool(in.Bool(flag)))
		}
	}
	for _, flag := range []string{"acme-email", "acme-root", "acme-url", "audit-keep", "audit-size", "audit-to"} {
		if in.Changed(flag) {
			setLabel(spec, "shoal."+strings.Replace(flag, "-", ".", 1), in.Text(flag))
		}
	}
	setLogLimits(in.Set, spec)
	if in.Changed("maintenance-window") {
		setLabel(spec, "shoal.maintenance-window", in.Text("maintenance-window"))
	}
	if err := setIssuers(in.Set, spec); err != nil {
		return err
	}
	if err := setAddresses(in.Set, spec); err != nil {
		return err
	}
	if err := setLogDriver(in.Set, &spec.TaskDefaults); err != nil {
		return err
	}
	if in.Changed("api-port") {
		setLabel(spec, api.APIPortLabel, in.Text("api-port"))
	}
	if in.Changed("domain") {
		setLabel(spec, api.DomainLabel, in.Text("domain"))
	}
	if in.Changed("http-trusted-proxies") {
		setLabel(spec, "shoal.http.trusted-proxies", in.Text("http-trusted-proxies"))
	}
	if in.Changed("ui") {
		setLabel(spec, consoleLabel, in.Text("ui"))
	}
	if in.Bool("ui-api") {
		setLabel(spec, api.ConsoleAPILabel, "true")
	} else if in.Changed("ui-api") {
		setLabel(spec, api.ConsoleAPILabel, "")
	}
	if in.Changed("image-limit") {
		setLabel(spec, "shoal.image-limit", in.Text("image-limit"))
	}
	applyFlags(in.Set, spec)
	return nil
}

// setLabel stores a swarm setting as a label, because Docker's spec has no field for it. An empty value
// removes the setting.
func setLabel(spec *swarm.Spec, label, value string) {
	labels := maps.Clone(spec.Labels)
	if labels == nil {
		labels = map[string]string{}
	}
	delete(labels, label)
	if value != "" {
		labels[label] = value
	}
	spec.Labels = labels
}
