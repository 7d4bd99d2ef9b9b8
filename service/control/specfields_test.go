package control_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// checkPrivileges checks that every privilege that a service spec requires can be granted by a role.
func checkPrivileges(t *testing.T, s *swarm.ServiceSpec) {
	t.Helper()
	for _, p := range api.PrivilegesOf(s) {
		if err := access.CheckAllow([]string{p.Name}); err != nil {
			t.Errorf("%s needs a privilege that no role can allow: %v", p.Field, err)
		}
	}
}

// TestEveryField changes each field of a service spec, and checks that the effects on tasks and on the audit
// log match the declaration in api.ServiceFields.
func TestEveryField(t *testing.T) {
	tried := 0
	var try func(fields api.Fields, path []string, shown bool)
	try = func(fields api.Fields, path []string, shown bool) {
		for name, f := range fields {
			at, shown := append(slices.Clone(path), name), shown || f.Log == api.LogValue
			if len(f.Fields) > 0 {
				try(f.Fields, at, shown)
				continue
			}
			tried++
			was, is := &api.Service{Meta: api.Meta{ID: "s1"}, Spec: controltest.Spec("web")}, &api.Service{Spec: controltest.Spec("web")}
			controltest.SetField(reflect.ValueOf(&is.Spec).Elem(), at)
			a, b := specs.Normalize(was.Spec), specs.Normalize(is.Spec)
			field := strings.Join(at, ".")
			effect := api.EffectOf(field)
			if same := specs.Same(specs.InputsOf(&a), specs.InputsOf(&b)); same != (effect == api.Adopted) {
				t.Errorf("%s: running tasks adopt it: %v, and the table has effect %d", field, same, effect)
			}
			if same := specs.SameButPlacement(&a, &b); same != (effect == api.Adopted || effect == api.Moved) {
				t.Errorf("%s: tasks may stay where they are: %v, and the table has effect %d", field, same, effect)
			}
			if same := specs.Same(api.TaskPortsOf(&a), api.TaskPortsOf(&b)); same == (effect == api.Published) {
				t.Errorf("%s: the task's ports stay: %v, and the table has effect %d", field, same, effect)
			}
			checkPrivileges(t, &b)

			log := strings.Join(control.ServiceChanges(was, is), ", ")
			if log == "" && field != "Name" { // A service's name cannot change.
				t.Errorf("%s: the audit log has nothing of a change", field)
			}
			if !shown && (strings.Contains(log, "s3cret") || strings.Contains(log, "765432")) {
				t.Errorf("%s: the audit log shows a value that may be a secret: %s", field, log)
			}
		}
	}
	try(api.ServiceFields, nil, false)
	if tried < 100 {
		t.Errorf("only %d fields tried", tried)
	}
}

// TestEveryLabel changes each label in api.KnownSettings, and checks its effects in the same way as
// TestEveryField does for spec fields.
func TestEveryLabel(t *testing.T) {
	values := map[string]string{
		api.StoppedLabel: "true", "shoal.start-timeout": "5m", "shoal.revision": "v1.4",
		api.AutoscaleLabel: "2-10", api.AutoscaleCPULabel: "60%", api.AutoscaleMemoryLabel: "80%", api.AutoscaleConnectionsLabel: "100",
		api.AutoscaleScheduleLabel: "Mon-Fri 5-10", api.AutoscaleCooldownLabel: "10m", api.IdleLabel: "15m", api.WakeExceptLabel: "10.1.0.0/16",
		api.CanaryOfLabel: "db", api.CanaryLabel: "10%", api.CanaryErrorsLabel: "1%", api.CanaryLatencyLabel: "500ms", api.CanaryForLabel: "30m",
		api.BeforeLabel: "./manage.py migrate", api.BeforeEntrypointLabel: "env", api.BeforeTimeoutLabel: "10m",
		api.PreStartLabel: "./prepare", api.PostStartLabel: "./warm", api.PreStopLabel: "./flush",
		api.ApartLabel: "db", api.NearLabel: "cache",
		api.AllowFromLabel: "stack:monitoring", api.PreferLabel: "node.labels.zone", api.StayLabel: "true",
		api.PrivilegedLabel: "true", api.DevicesLabel: "/dev/fuse", api.GPUsLabel: "all", api.RuntimeLabel: "runsc",
		api.HostNamespacesLabel: "pid", api.NetworkModeLabel: "none", api.ProjectFilesLabel: `[{"Source":"./conf","Target":"/conf"}]`,
		api.SidecarOfLabel: "vpn", api.SidecarSharesLabel: "pid", api.SidecarAfterLabel: "vpn:healthy", api.SidecarsLabel: "proxy",
		api.IPCLabel: "shareable", api.NoHomeLabel: "/cache", api.OutboundLabel: "false", api.RestorePointsLabel: "always",
		api.DroppedMountsLabel: "data:/data",
		api.SwapLabel:          "512M", api.SwappinessLabel: "7", api.ReadyLabel: "start", api.HostIPLabel: "127.0.0.1", api.ProxyProtocolLabel: "v2",
		"shoal.exclusive": "true", "shoal.exclusive.lease": "30s", api.FollowLabel: "digest", api.FollowEveryLabel: "1h",
		api.ScheduleLabel: "@daily", "shoal.schedule.timezone": "Europe/Berlin", "shoal.schedule.overlap": "allow", "shoal.schedule.deadline": "2h",
	}
	for _, s := range api.KnownSettings {
		value := values[s.Label]
		with := controltest.Spec("web", controltest.Publish(controltest.Host(80, 8080)))
		with.Labels = map[string]string{s.Label: value}
		if _, err := api.ReadSettings(with.Labels); err != nil {
			t.Errorf("add a value of %s to this test: %v", s.Label, err)
			continue
		}
		was, is := &api.Service{Meta: api.Meta{ID: "s1"}, Spec: controltest.Spec("web", controltest.Publish(controltest.Host(80, 8080)))}, &api.Service{Spec: with}
		a, b := specs.Normalize(was.Spec), specs.Normalize(is.Spec)
		if same := specs.SameButPlacement(&a, &b); same != (s.Tasks == api.Adopted) {
			t.Errorf("%s: running tasks adopt it: %v, and the table has effect %d", s.Label, same, s.Tasks)
		}
		checkPrivileges(t, &b)
		log := strings.Join(control.ServiceChanges(was, is), ", ")
		if shown := strings.HasSuffix(log, ": "+value); shown != (s.Log == api.LogValue) || !strings.Contains(log, "label "+s.Label) {
			t.Errorf("%s: the audit log has %q", s.Label, log)
		}
	}
}
