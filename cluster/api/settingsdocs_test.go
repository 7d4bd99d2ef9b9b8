package api

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/generated"
)

var update = flag.Bool("update", false, "write the tables in docs/reference/labels.md and codes.md")

// settingPages maps reference pages to the settings that they explain. A name also covers the labels below it.
var settingPages = map[string][]string{
	"firewall.md#allowed-clients-network-policies":     {"allow-from"},
	"scaling.md#autoscaling":                           {"autoscale", "idle", "wake"},
	"deployments.md#canary-and-blue-green-deployments": {"canary"},
	"multi-site.md#edge-nodes":                         {"stay"},
	"failures.md#exclusive-tasks":                      {"exclusive"},
	"firewall.md#publishing-a-port-on-one-ip-address":  {"host-ip"},
	"gitops.md#automatic-image-updates":                {"follow"},
	"sidecars.md#lifecycle-hooks":                      {"pre-start", "post-start", "pre-stop"},
	"deployments.md#migrations-shoalbefore":            {"before"},
	"deployments.md#readiness":                         {"ready", "start-timeout"},
	"../guides/cron-jobs.md":                           {"schedule"},
	"sidecars.md":                                      {"sidecar", "sidecar-of", "sidecars", "ipc"},
	"multi-site.md#zone-aware-routing":                 {"prefer"},
}

// TestSettingsAreDocumented checks that the manual's table of labels matches KnownSettings.
func TestSettingsAreDocumented(t *testing.T) {
	byLabel := func(a, b Setting) int { return strings.Compare(a.Label, b.Label) }
	var table strings.Builder
	table.WriteString(generated.Header("label", "value", "meaning"))
	for _, s := range slices.SortedFunc(slices.Values(KnownSettings), byLabel) {
		if !strings.HasPrefix(s.Label, SettingPrefix) {
			t.Errorf("%s is not under %s", s.Label, SettingPrefix)
		}
		table.WriteString(generated.Row(linkSetting(s.Label), generated.Text(s.Value), generated.Text(s.Meaning)))
	}
	section := generated.Section{File: "../../docs/reference/labels.md", Name: "labels", Package: "./cluster/api"}
	section.Check(t, table.String(), *update)
}

// linkSetting formats a label as Markdown, with a link if a page explains the label.
func linkSetting(label string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(label, SettingPrefix), ".")
	for page, names := range settingPages {
		if slices.Contains(names, name) {
			return "[`" + label + "`](" + page + ")"
		}
	}
	return "`" + label + "`"
}
