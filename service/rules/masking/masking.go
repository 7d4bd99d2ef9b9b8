// Package masking hides the values of a stack from callers who may read the stack, but not deploy it.
//
// Values are hidden by their place, and never by their content. So the result is the same for a value that was replaced
// long ago, that came from the shell of a client, or that is too short to search for, and no response depends on a guess.
package masking

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// Mask takes the place of a hidden value. It is one plain word, so that clients can still parse the labels with commands.
// The cluster refuses to store it, so it differs from secret.Placeholder, which applications may have in their settings.
const Mask = "redacted:needs-deploy-role"

// Refusal explains why an object with Mask is not stored.
const Refusal = "it contains " + Mask + ", which replaces the values that a read-only role may not see: " +
	"use the real value, or read the object again with a role that may deploy"

// IsInSpec reports whether a spec has Mask in any field.
func IsInSpec(spec *swarm.ServiceSpec) bool {
	text, _ := json.Marshal(spec) // A spec has only strings, numbers and lists.
	return bytes.Contains(text, []byte(Mask))
}

// IsMask reports whether the data of a config or secret is Mask. Commands that print a config add a line break.
func IsMask(data []byte) bool { return string(bytes.TrimSpace(data)) == Mask }

// HidesLabel reports whether the value of a label is hidden. Only the settings of shoal, Docker, Traefik and Prometheus stay
// visible, unless they can hold a command or credentials.
func HidesLabel(name string) bool {
	switch name {
	case api.BeforeLabel, api.BeforeEntrypointLabel, api.PreStartLabel, api.PostStartLabel, api.PreStopLabel,
		api.BeforeBackupLabel, api.AfterBackupLabel, api.HTTPLabel + ".auth":
		return true
	case "prometheus-job", "metrics.scrape", "metrics.path", api.ScrapePortLabel:
		return false
	}
	if middleware, ok := strings.CutPrefix(strings.ToLower(name), "traefik.http.middlewares."); ok {
		parts := strings.Split(middleware, ".") // the middleware's name, its type and the option
		return len(parts) < 2 || !hasNoCredentials(parts[1])
	}
	settings := []string{api.SettingPrefix, "com.shoal.", "com.docker.", "traefik.", "swarm.cronjob.", "prometheus.io/"}
	return !slices.ContainsFunc(settings, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// hasNoCredentials reports whether no option of a type of Traefik middleware takes a password, a token or a header.
func hasNoCredentials(middlewareType string) bool {
	return slices.Contains([]string{
		"addprefix", "buffering", "chain", "compress", "inflightreq", "ipallowlist", "ipwhitelist", "redirectregex", "redirectscheme",
		"replacepath", "replacepathregex", "retry", "stripprefix", "stripprefixregex",
	}, middlewareType)
}

// Labels returns a copy of labels without the hidden values.
func Labels(labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	for name, value := range labels {
		labels[name] = labelValue(name, value)
	}
	return labels
}

func labelValue(name, value string) string {
	switch {
	case name == api.IsolationLabel:
		return isolation.WithWithheldLabels(value, Labels)
	case HidesLabel(name):
		return Mask
	}
	return value
}

// variable hides the value of NAME=VALUE, unless it is a reference to a secret.
func variable(pair string) string {
	name, value, hasValue := strings.Cut(pair, "=")
	if !hasValue || strings.HasPrefix(value, api.SecretScheme) {
		return pair
	}
	return name + "=" + Mask
}

// command hides a whole command, because any of its words may be a value.
func command(words []string) []string {
	if len(words) == 0 {
		return words
	}
	return []string{Mask}
}

// healthTest hides the command of a health check. Its first word is only the kind of check, such as CMD-SHELL.
func healthTest(test []string) []string {
	if len(test) == 0 {
		return test
	}
	return slices.Concat(test[:1], command(test[1:]))
}

// options returns a copy of the options of a driver without their values, which may be passwords or tokens.
func options(all map[string]string) map[string]string {
	all = maps.Clone(all)
	for name := range all {
		all[name] = Mask
	}
	return all
}

// taskSpec returns a copy of a task's spec without its values.
func taskSpec(spec swarm.TaskSpec) swarm.TaskSpec {
	if driver := spec.LogDriver; driver != nil {
		spec.LogDriver = &swarm.Driver{Name: driver.Name, Options: options(driver.Options)}
	}
	if spec.ContainerSpec == nil {
		return spec
	}
	c := *spec.ContainerSpec
	c.Labels = Labels(c.Labels)
	c.Command = command(c.Command)
	c.Args = command(c.Args)
	c.Env = slices.Clone(c.Env)
	for i, pair := range c.Env {
		c.Env[i] = variable(pair)
	}
	if c.Healthcheck != nil {
		c.Healthcheck = new(*c.Healthcheck)
		c.Healthcheck.Test = healthTest(c.Healthcheck.Test)
	}
	c.Mounts = slices.Clone(c.Mounts)
	for i, m := range c.Mounts {
		c.Mounts[i].VolumeOptions = volumeOptions(m.VolumeOptions)
	}
	spec.ContainerSpec = &c
	return spec
}

func volumeOptions(volume *mount.VolumeOptions) *mount.VolumeOptions {
	if volume == nil {
		return nil
	}
	volume = new(*volume)
	volume.Labels = Labels(volume.Labels)
	if driver := volume.DriverConfig; driver != nil {
		volume.DriverConfig = &mount.Driver{Name: driver.Name, Options: options(driver.Options)}
	}
	return volume
}
