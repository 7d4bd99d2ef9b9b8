package clusterapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestDefaultLogDriver(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	worker := &api.Node{Meta: api.Meta{ID: "worker"}}
	worker.Description.Engine.Plugins = []swarm.PluginDescription{{Type: "Log", Name: "splunk"}}
	w.Put(worker)
	set := func(name, key, value string) error {
		cl := w.View().Cluster()
		spec := cl.Spec
		spec.TaskDefaults.LogDriver = &swarm.Driver{Name: name, Options: map[string]string{key: value}}
		return clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
	}
	controltest.WantError(t, set("splonk", "tag", "x"), errdefs.IsInvalidArgument, "has no such driver")
	controltest.WantError(t, set("json-file", "max-size", "big"), errdefs.IsInvalidArgument, "max-size=big")
	controltest.WantError(t, set("json-file", "maxsize", "1m"), errdefs.IsInvalidArgument, "no such option")
	controltest.WantError(t, set("local", "max-file", "1"), errdefs.IsInvalidArgument, "cannot compress a single file")
	controltest.WantError(t, set("json-file", "env-regex", "*"), errdefs.IsInvalidArgument, "env-regex=*")
	controltest.WantError(t, set("json-file", "tag", "{{.Name"), errdefs.IsInvalidArgument, "unclosed action")
	controltest.WantError(t, set("splunk", "tag", "{{.Service.Name}}"), errdefs.IsInvalidArgument, "has no field Service")
	if err := set("splunk", "tag", `{{lower .Name}}/{{index .ContainerLabels "a.b"}}{{with .ContainerLabels}}{{.team}}{{end}}`); err != nil {
		t.Fatal(err)
	}
	if err := set("splunk", "splunk-token", "hunter2"); err != nil {
		t.Fatal(err)
	}

	for caller, options := range map[*control.Control]int{w.Control: 1, w.WithToken(api.TokenRequest{Name: "ann", Role: "view"}): 0} {
		seen, err := clusterapi.Swarm(caller)
		if d := seen.Spec.TaskDefaults.LogDriver; err != nil || d.Name != "splunk" || len(d.Options) != options {
			t.Errorf("got %v, %v; want splunk with %d options", d, err, options)
		}
	}
}

func TestRecoveryLeavesImageGCOff(t *testing.T) {
	w := controltest.New(t)
	cl := api.Clone(w.View().Cluster())
	cl.Spec.Labels = nil
	w.Put(cl)
	if err := clusterapi.Merge(t.Context(), w.Control, swarm.InitRequest{}); err != nil || w.View().Cluster().ImageGC() != 0 {
		t.Errorf("labels %v, error %v", w.View().Cluster().Spec.Labels, err)
	}
}
