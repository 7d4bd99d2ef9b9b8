package control

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/cron"
)

// These cluster labels store cluster settings.
const (
	// allowPrivileged allows privileged services, which have root access to their host. They are forbidden by
	// default, since Swarm does not support them at all.
	allowPrivileged = api.SettingPrefix + "allow-privileged"
	// These settings select the ACME certificate authority (CA) that issues certificates for HTTP routes.
	acmeURL   = api.SettingPrefix + "acme.url"
	acmeEmail = api.SettingPrefix + "acme.email"
	acmeRoot  = api.SettingPrefix + "acme.root"
	// TraefikLabels enables HTTP routes that are defined by Traefik labels on services; see Cluster.TraefikLabels.
	TraefikLabels = api.SettingPrefix + "traefik-labels"
	// BackupEvery is the maximum age of the latest backup before "shoal doctor" warns.
	BackupEvery = api.SettingPrefix + "backup-every"
)

// ClusterSettingLabels returns the names of the cluster labels that shoal interprets.
func ClusterSettingLabels() []string {
	general := []string{
		allowPrivileged,
		acmeURL,
		acmeEmail,
		acmeRoot,
		TraefikLabels,
		api.TrustedProxiesLabel,
		api.PrivateSourceLabel,
		api.DomainLabel,
		api.OIDCLabel,
		BackupEvery,
		api.ImageGCLabel,
		api.ImageLimitLabel,
		api.ConsoleLabel,
		api.ConsoleAPILabel,
		api.APIPortLabel,
		api.AddressesLabel,
		api.VolumeHomesLabel,
		api.OfflineSecretsLabel,
		api.WireGuardLabel,
	}
	return slices.Concat(general, audit.Labels(), api.LogLimitLabels(), []string{api.DownAfterLabel, api.MaintenanceWindowLabel})
}

// ValidateClusterLabels rejects unknown settings of the cluster.
func ValidateClusterLabels(labels map[string]string) error {
	known := ClusterSettingLabels()
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if strings.HasPrefix(label, api.SettingPrefix) && !slices.Contains(known, label) {
			return Invalid("label %q: no such swarm setting; the valid settings are %s", label, strings.Join(known, ", "))
		}
	}
	switches := []string{allowPrivileged, TraefikLabels, api.OfflineSecretsLabel, api.PrivateSourceLabel, api.VolumeHomesLabel, api.ConsoleAPILabel}
	for _, label := range switches {
		if v, set := labels[label]; set {
			if _, err := parse.Bool(v); err != nil {
				return Invalid("label %s=%s: must be true or false", label, v)
			}
		}
	}
	if v, set := labels[api.WireGuardLabel]; set && !api.DeclinesWireGuard(labels) {
		return Invalid(`label %s=%s: must be false: to turn WireGuard on, run "shoal swarm update --wireguard"`, api.WireGuardLabel, v)
	}
	if v, set := labels[BackupEvery]; set {
		if d, err := parse.Duration(v); err != nil || d <= 0 {
			return Invalid("label %s=%s: must be a duration such as 24h", BackupEvery, v)
		}
	}
	if v, set := labels[api.APIPortLabel]; set {
		if _, err := strconv.ParseUint(v, 10, 16); err != nil {
			return Invalid("label %s=%s (--api-port): must be a number from 0 to 65535", api.APIPortLabel, v)
		}
	}
	if _, err := api.ParseImageGC(labels[api.ImageGCLabel]); err != nil {
		return Invalid("label %s: %v", api.ImageGCLabel, err)
	}
	if err := acmeSettingsOf(labels).Validate(); err != nil {
		return Invalid("%v", err)
	}
	if _, err := access.ParseIssuers(labels[api.OIDCLabel]); err != nil {
		return Invalid("label %s: %v", api.OIDCLabel, err)
	}
	if _, err := audit.ReadSettings(labels); err != nil {
		return Invalid("%v", err)
	}
	if v := labels[api.TrustedProxiesLabel]; v != "" {
		if _, err := api.ParseSubnets(v); err != nil {
			return Invalid("label %s=%s: %v", api.TrustedProxiesLabel, v, err)
		}
	}
	if _, err := api.ParseBandwidth(labels[api.ImageLimitLabel]); err != nil {
		return Invalid("label %s: %v", api.ImageLimitLabel, err)
	}
	if _, err := api.ParseLogLimits(labels); err != nil {
		return Invalid("%v", err)
	}
	if _, err := api.ParseDownAfter(labels[api.DownAfterLabel]); err != nil {
		return Invalid("label %s (--node-down-after): %v", api.DownAfterLabel, err)
	}
	if v := labels[api.MaintenanceWindowLabel]; v != "" {
		if _, err := cron.ParseWindow(v); err != nil {
			return Invalid("label %s=%s (--maintenance-window): %v", api.MaintenanceWindowLabel, v, err)
		}
	}
	if _, err := api.ParseFloatingAddresses(labels[api.AddressesLabel]); err != nil {
		return Invalid("label %s (--address): %v", api.AddressesLabel, err)
	}
	if v := labels[api.DomainLabel]; api.CheckConsole(v) != nil {
		return Invalid("label %s=%s (--domain): must be a domain such as apps.example.com: in lower case, "+
			"without *., https://, port and path", api.DomainLabel, v)
	}
	if err := api.CheckConsole(labels[api.ConsoleLabel]); err != nil {
		return Invalid("label %s=%s (--ui): %v", api.ConsoleLabel, labels[api.ConsoleLabel], err)
	}
	return nil
}

func acmeSettingsOf(labels map[string]string) acme.Settings {
	return acme.Settings{Directory: labels[acmeURL], Email: labels[acmeEmail], Root: labels[acmeRoot]}
}

// AcmeSettings returns the settings of the certificate authority (CA) that issues certificates for HTTP routes.
func AcmeSettings(v *store.View) acme.Settings {
	if cl := v.Cluster(); cl != nil {
		return acmeSettingsOf(cl.Spec.Labels)
	}
	return acme.Settings{}
}

// privilegedAllowed reports whether the cluster allows privileged services.
func privilegedAllowed(v *store.View) bool {
	cl := v.Cluster()
	if cl == nil {
		return false
	}
	allowed, err := parse.Bool(cl.Spec.Labels[allowPrivileged])
	return err == nil && allowed
}

// MayBePrivileged returns an error unless the cluster allows privileged containers. what names the privileged
// option in the error message.
func MayBePrivileged(v *store.View, what string) error {
	if privilegedAllowed(v) {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(
		what + ` is not allowed in this swarm, because it gives the container root access to the host; an administrator may allow it with "shoal swarm update --allow-privileged"`,
	)
}
