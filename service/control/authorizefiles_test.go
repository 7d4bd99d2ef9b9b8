package control_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

var scriptFiles = api.ProjectFilesName("shop", api.ProjectMount{Source: "./scripts"})

// filesWorld is a cluster with a token for the stack shop.
type filesWorld struct {
	*controltest.World
	ci *control.Control
}

func newFilesWorld(t *testing.T) filesWorld {
	w := filesWorld{World: controltest.New(t)}
	w.reportWritten()
	w.ci = w.LimitedTo("shop")
	return w
}

func (w filesWorld) reportWritten(sources ...string) {
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Features, n.WrittenFiles = api.Features(), nil
	for _, source := range sources {
		n.WrittenFiles = append(n.WrittenFiles, api.ProjectFolder("shop", "", api.ProjectMount{Source: source}))
	}
	w.Put(n)
}

func (w filesWorld) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w filesWorld) needsTrust(err error) {
	w.T.Helper()
	controltest.WantError(w.T, err, errdefs.IsFailedPrecondition, "shoal volume update --trust "+scriptFiles)
}

func (w filesWorld) createPrivileged(paths ...string) error {
	_, err := serviceapi.Create(w.T.Context(), w.Control, controltest.Spec("shop_tool", mountingFiles(paths...), withNetAdmin), "")
	return err
}

// mountingFiles mounts paths such as ./a and ./b:ro.
func mountingFiles(paths ...string) func(*swarm.ServiceSpec) {
	var mounts []api.ProjectMount
	for _, p := range paths {
		source, readOnly := strings.CutSuffix(p, ":ro")
		mounts = append(mounts, api.ProjectMount{Source: source, Target: source[1:], ReadOnly: readOnly})
	}
	label, _ := json.Marshal(mounts)
	return controltest.InStack("shop", api.ProjectFilesLabel, string(label))
}

func withNetAdmin(s *swarm.ServiceSpec) {
	s.TaskTemplate.ContainerSpec.CapabilityAdd = []string{"NET_ADMIN"}
}

func withOtherCode(s *swarm.ServiceSpec) {
	c := s.TaskTemplate.ContainerSpec
	c.Args = append(c.Args, "more")
}

func TestWriterNeedsThePrivilegesOfReaders(t *testing.T) {
	w := newFilesWorld(t)
	w.must(w.createPrivileged("./output:ro"))
	w.Create(controltest.Spec("shop_between", mountingFiles("./scripts:ro", "./output")))
	web := w.Create(controltest.Spec("shop_web", mountingFiles("./scripts")))
	_, runErr := serviceapi.NewRun(t.Context(), w.ci, "shop_web", api.RunOptions{Cmd: []string{"sh"}})
	execErr := w.ci.AdmitFileWrites(t.Context(), &api.Task{ServiceID: web.ID, Revision: web.Revision})
	for _, err := range []error{w.ChangeAs(w.ci, web.ID, withOtherCode), runErr, execErr} {
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "reaches service shop_tool")
	}
	w.must(w.ChangeAs(w.ci, web.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }))
	w.must(w.ChangeAs(w.ci, web.ID, mountingFiles("./scripts:ro")))
}

func TestWrittenFilesNeedTrustForMorePrivileges(t *testing.T) {
	w := newFilesWorld(t)
	id := controltest.MustCreate(t, w.ci, controltest.Spec("shop_web", mountingFiles("./scripts")))
	w.needsTrust(w.createPrivileged("./scripts:ro"))
	w.reportWritten("./scripts")
	for _, caller := range []*control.Control{w.Control, w.ci, w.Control} {
		w.must(w.ChangeAs(caller, id, withOtherCode))
	}
	w.needsTrust(w.ChangeAs(w.Control, id, withNetAdmin))
	w.must(serviceapi.Remove(t.Context(), w.Control, id))
	w.needsTrust(w.createPrivileged("./scripts"))
	controltest.WantError(t, w.ci.TrustFiles(t.Context(), scriptFiles), errdefs.IsPermissionDenied, "admin role")
	w.must(w.TrustFiles(t.Context(), scriptFiles))
	w.must(w.createPrivileged("./scripts"))
}

func TestAuthorsOfFilesInclude(t *testing.T) {
	for name, write := range map[string]func(filesWorld, *api.Service){
		"exec": func(w filesWorld, s *api.Service) {
			w.must(w.ci.AdmitFileWrites(t.Context(), &api.Task{ServiceID: s.ID, Revision: s.Revision}))
		},
		"a token of release 0.4.0": func(w filesWorld, s *api.Service) {
			w.must(w.ChangeAs(w.ci, s.ID, withOtherCode))
			cluster := api.Clone(w.View().Cluster())
			cluster.FileAuthors = nil
			w.Put(cluster)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFilesWorld(t)
			write(w, w.Create(controltest.Spec("shop_web", mountingFiles("./scripts"))))
			w.reportWritten("./scripts")
			w.must(serviceapi.Remove(t.Context(), w.Control, "shop_web"))
			w.needsTrust(w.createPrivileged("./scripts"))
		})
	}
}

func TestUnwrittenFilesGetABarrier(t *testing.T) {
	w := newFilesWorld(t)
	id := controltest.MustCreate(t, w.ci, controltest.Spec("shop_web", mountingFiles("./scripts")))
	applies := func() bool {
		return orchestrator.BarrierApplies(w.View(), w.View().Cluster().FileAuthors[scriptFiles].Barrier)
	}
	w.Change(id, withNetAdmin)
	w.reportWritten("./scripts")
	w.Change(id, withOtherCode)
	if !applies() {
		t.Error("the privileged tasks have no barrier")
	}
	w.must(w.RollBackTo(id, "1"))
	w.Change(id, withOtherCode)
	if applies() {
		t.Error("the barrier keeps data from the unprivileged tasks")
	}
}

func TestRemovedFilesNeedTrustOnlyToBeRestored(t *testing.T) {
	w := newFilesWorld(t)
	id := controltest.MustCreate(t, w.ci, controltest.Spec("shop_web", mountingFiles("./scripts")))
	w.must(serviceapi.Remove(t.Context(), w.Control, id))
	w.must(w.createPrivileged("./scripts"))
	w.needsTrust(w.Update(t.Context(), func(tx *store.Tx) error {
		restore := &api.VolumeOperation{ID: "restore", Kind: api.OperationRestore}
		return tx.Put(&api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: scriptFiles, Operation: restore})
	}))
}

func TestWriterNeedsThePrivilegesOfTheVersionThatItReplaces(t *testing.T) {
	w := newFilesWorld(t)
	s := w.Create(controltest.Spec("shop_web", mountingFiles("./scripts"), withNetAdmin))
	err := w.ChangeAs(w.ci, s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.CapabilityAdd = nil })
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "reaches service shop_web")
}
