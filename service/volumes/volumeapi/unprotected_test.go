package volumeapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func serviceLabel(name, value string) option {
	return func(s *swarm.ServiceSpec) {
		if s.Labels == nil {
			s.Labels = map[string]string{}
		}
		s.Labels[name] = value
	}
}

func globalMode(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }

func lastMountReadOnly(s *swarm.ServiceSpec) {
	all := s.TaskTemplate.ContainerSpec.Mounts
	all[len(all)-1].ReadOnly = true
}

func binds(source string) option {
	return func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeBind, Source: source, Target: "/bound"})
	}
}

func driverOptions(options map[string]string) option {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.DriverConfig = &mount.Driver{Name: "local", Options: options}
	}
}

// runTask stores a running task of a service.
func (w *world) runTask(s *api.Service, nodeID string, found ...api.ImageVolume) {
	w.Put(&api.Task{
		Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: nodeID, DesiredState: swarm.TaskStateRunning,
		Status: swarm.TaskStatus{State: swarm.TaskStateRunning, Message: api.WithImageVolumes("started", found)},
	})
}

// wantLine checks that exactly one line contains text. If text is empty, it checks that there are no lines.
func wantLine(t *testing.T, what string, lines []string, text string) {
	t.Helper()
	matching := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.Contains(line, text) })
	if len(matching) != min(1, len(text)) {
		t.Errorf("%s: %q, want %q", what, lines, text)
	}
}

func TestHomesOfServicesThatDoNotAlwaysRun(t *testing.T) {
	job := func(concurrent uint64) option {
		return func(s *swarm.ServiceSpec) {
			s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &concurrent}}
		}
	}
	published := func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: 8080}}}
	}
	sleeps, daily := serviceLabel(api.AutoscaleLabel, "0-1"), serviceLabel(api.ScheduleLabel, "@daily")
	for name, c := range map[string]struct {
		spec []option
		home bool
	}{
		"sleeps":           {[]option{published, sleeps}, true},
		"scales":           {[]option{published, serviceLabel(api.AutoscaleLabel, "0-2")}, false},
		"scales at times":  {[]option{published, sleeps, serviceLabel(api.AutoscaleScheduleLabel, "mon-fri 08:00-18:00 1-3")}, false},
		"scheduled job":    {[]option{job(1), daily}, true},
		"concurrent tasks": {[]option{job(2), daily}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s := w.Create(controltest.Spec("db", append(c.spec, mounts("data"))...))
			if c.home != (len(w.homes(s)) > 0) {
				t.Fatalf("homes: %q", w.homes(s))
			}
			wantLine(t, "warnings", volumeapi.Warnings(w.View(), s), "")
			if !c.home {
				return
			}
			// An earlier shoal release would have stored only the service.
			if err := w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindVolume, w.volume("data").ID) }); err != nil {
				t.Fatal(err)
			}
			wantLine(t, "doctor", volumeapi.Unprotected(w.View())[0].LeftBehind, "volume data (no home node)")
		})
	}
}

func TestStopFirstIsAnnounced(t *testing.T) {
	startFirst := func(s *swarm.ServiceSpec) { s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst} }
	const warning = "uses stop-first instead of start-first"
	for name, c := range map[string]struct {
		spec []option
		want string
	}{
		"one replica": {[]option{mounts("data")}, warning},
		"per slot":    {[]option{mounts("data{{.Task.Slot}}"), replicas(2)}, "volume data1 allows one writer at a time, so service db " + warning},
		"stopped":     {[]option{mounts("data"), func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) }}, ""},
		"allowed":     {[]option{mounts("data", "shoal.overlap=true")}, ""},
		"no home":     {[]option{mounts("data", "shoal.home=false", "shoal.overlap=false")}, ""},
		"replicas":    {[]option{mounts("data", "shoal.home=true"), replicas(2)}, ""},
		"bind mount":  {[]option{binds("/srv/a")}, "may write bind mount /srv/a at the same time"},
		"socket":      {[]option{binds("/var/run/docker.sock")}, ""},
	} {
		w := newWorld(t)
		previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: controltest.Spec("db", append(c.spec, startFirst)...)}})
		if err != nil || previews[0].Refused != "" {
			t.Fatal(name, err, previews)
		}
		isAboutReplicas := func(text string) bool { return strings.Contains(text, "2 replicas write to the volume data") }
		wantLine(t, name, slices.DeleteFunc(previews[0].Warnings, isAboutReplicas), c.want)
	}
}

func TestCanaryOfOneWriter(t *testing.T) {
	w := newWorld(t)
	w.Create(controltest.Spec("db", mounts("data")))
	w.follow()
	canary := controltest.Spec("db-canary", mounts("data"), serviceLabel(api.CanaryOfLabel, "db"), serviceLabel(api.CanaryLabel, "10%"))
	_, err := serviceapi.Create(t.Context(), w.Control, canary, "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "volume data allows one writer at a time")

	if err := volumeapi.Update(t.Context(), w.Control, "data", api.VolumeChange{AddLabels: map[string]string{api.VolumeOverlapLabel: "true"}}); err != nil {
		t.Fatal(err)
	}
	w.Create(canary)
}

func TestImageVolumeBelowMount(t *testing.T) {
	w := newWorld(t)
	s := w.Create(controltest.Spec("db", mounts("data")))
	w.follow()
	found := api.ImageVolume{Path: "/data0/db", Mount: "data"}
	w.runTask(s, "node1", found)

	wantLine(t, "status", volumeapi.In(w.View())[0].Warnings, found.String())
	wantLine(t, "warnings", volumeapi.Warnings(w.View(), s), found.String())
	wantLine(t, "notes", api.NoteTexts(volumeapi.Notes(w.View(), s)), found.String())
	if got := volumeapi.Unprotected(w.View()); len(got) != 1 || !slices.Equal(got[0].ImageVolumes, []api.ImageVolume{found}) {
		t.Errorf("doctor: %+v", got)
	}
	move := api.VolumeMove{Names: []string{"data"}, Node: "n2"}
	_, err := volumeapi.Move(t.Context(), w.Control, move)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "would lose data: "+found.String())
	move.Force = true
	started, err := volumeapi.Move(t.Context(), w.Control, move)
	if err != nil {
		t.Fatal(err)
	}
	wantLine(t, "forced move", started.Warnings, found.String())
}

func TestDataThatIsLeftBehind(t *testing.T) {
	directory := driverOptions(map[string]string{"type": "none", "o": "rw,bind", "device": "/srv/b"})
	pinned := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n2"}}
	}
	for name, c := range map[string]struct {
		spec        []option
		want, state string
	}{
		"bind mount":    {spec: []option{binds("/srv/a"), replicas(2)}, want: "/srv/a"},
		"one replica":   {spec: []option{binds("/srv/a")}},
		"of the host":   {spec: []option{binds("/etc/app")}, want: "/etc/app"},
		"read-only":     {spec: []option{binds("/srv/a"), lastMountReadOnly, replicas(2)}},
		"socket":        {spec: []option{binds("/var/run/docker.sock")}},
		"device":        {spec: []option{binds("/dev/dri")}},
		"global":        {spec: []option{binds("/srv/a"), globalMode}},
		"pinned":        {spec: []option{binds("/srv/a"), pinned, replicas(2)}},
		"with a home":   {spec: []option{mounts("data"), binds("/srv/a")}},
		"o: bind":       {spec: []option{mounts("data"), directory, replicas(2)}, want: "/srv/b", state: "per node"},
		"block device":  {spec: []option{mounts("data"), driverOptions(map[string]string{"type": "ext4", "device": "/dev/sdb1"}), replicas(2)}, want: "/dev/sdb1", state: "per node"},
		"tmpfs":         {spec: []option{mounts("data"), driverOptions(map[string]string{"type": "tmpfs", "device": "tmpfs"})}, state: "per node"},
		"network share": {spec: []option{mounts("data"), driverOptions(map[string]string{"type": "nfs", "device": ":/export"})}, state: "shared"},
		"no home asked": {spec: []option{mounts("data", "shoal.home=false")}, state: "per node"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s := w.Create(controltest.Spec("db", c.spec...))
			wantLine(t, "notes", api.NoteTexts(volumeapi.Notes(w.View(), s)), c.want)
			plan := slices.DeleteFunc(volumeapi.Describe(w.View(), s, false), func(line string) bool { return !strings.Contains(line, "leaves its data behind") })
			wantLine(t, "plan", plan, c.want)
			if got := volumeapi.Unprotected(w.View()); len(got) != min(1, len(c.want)) {
				t.Errorf("doctor: %+v", got)
			}
			if all := volumeapi.List(t.Context(), w.Control, false); c.state != "" && all[0].State != c.state {
				t.Errorf("state %q", all[0].State)
			}
		})
	}
}

// TestExternalVolumeWithBindOption tests an external volume, whose bind options are not part of the service spec.
func TestExternalVolumeWithBindOption(t *testing.T) {
	w := newWorld(t)
	s := w.Create(controltest.Spec("db", mounts("data", "shoal.home=true"), replicas(2)))
	w.follow()
	w.editVolume("data", func(v *api.Volume) { v.State, v.Home, v.HostPath = api.VolumeShared, "", "/srv/b" })
	wantLine(t, "notes", api.NoteTexts(volumeapi.Notes(w.View(), s)), "/srv/b")
	if state := volumeapi.In(w.View())[0].State; state != "per node" {
		t.Errorf("state %q", state)
	}
}

func TestMoveNamesBindMounts(t *testing.T) {
	w := newWorld(t)
	w.Create(controltest.Spec("db", mounts("data"), binds("/etc/app")))
	w.follow()
	started, err := volumeapi.Move(t.Context(), w.Control, api.VolumeMove{Names: []string{"data"}})
	if err != nil {
		t.Fatal(err)
	}
	wantLine(t, "warnings", started.Warnings, "bind mount /etc/app: that data does not move, and stays on node n1")
}

func TestMoveWithTaskThatDoesNotFollow(t *testing.T) {
	for _, spec := range [][]option{{mounts("data"), lastMountReadOnly, globalMode}, {mounts("data", "shoal.home=false")}} {
		for nodeID, refused := range map[string]bool{"node1": true, "node2": true, "node3": false} {
			w := newWorld(t)
			w.runTask(w.Create(controltest.Spec("db", mounts("data"))), "node1")
			w.follow()
			w.runTask(w.Create(controltest.Spec("sidecar", spec...)), nodeID)
			_, err := volumeapi.Move(t.Context(), w.Control, api.VolumeMove{Names: []string{"data"}, Node: "n2"})
			if refused {
				controltest.WantError(t, err, errdefs.IsFailedPrecondition, "in use by service sidecar")
			} else if err != nil {
				t.Error(err)
			}
		}
	}
}

func TestLostProtection(t *testing.T) {
	for want, c := range map[string]struct{ old, next []option }{
		"":                              {[]option{mounts("data")}, []option{mounts("data", "shoal.copies=2")}},
		"shoal.copies goes from 2 to 1": {[]option{mounts("data", "shoal.copies=2")}, []option{mounts("data")}},
		"no longer mounted":             {[]option{mounts("data")}, nil},
		"shoal.backup.before":           {[]option{mounts("data", "shoal.backup.before=dump")}, []option{mounts("data")}},
		"shoal.overlap=true":            {[]option{mounts("data")}, []option{mounts("data", "shoal.overlap=true")}},
		"shoal.exclusive":               {[]option{mounts("data"), serviceLabel(api.ExclusiveLabel, "true")}, []option{mounts("data")}},
	} {
		w := newWorld(t)
		s := w.Create(controltest.Spec("db", c.old...))
		previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{ID: s.ID, Spec: controltest.Spec("db", c.next...)}})
		if err != nil || previews[0].Refused != "" {
			t.Fatal(want, err, previews)
		}
		wantLine(t, "warnings", previews[0].Warnings, want)
	}
}

func TestLossOfHighAvailabilityIsOneWarning(t *testing.T) {
	w := newWorld(t)
	s := w.Create(controltest.Spec("db", mounts("data", "shoal.ha=true")))
	w.follow()
	previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{ID: s.ID, Spec: controltest.Spec("db", mounts("data"))}})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"volume data", "loses shoal.ha=true", "replicas are removed"} {
		wantLine(t, "warnings", previews[0].Warnings, text)
	}
}
