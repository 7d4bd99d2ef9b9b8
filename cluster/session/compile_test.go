package session

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestTasksGetTheirRegistrysLogin checks that each task gets the credentials for the registry of its own
// image. During an update, tasks of the previous revision may still use an image from a different registry.
func TestTasksGetTheirRegistrysLogin(t *testing.T) {
	for name, tt := range map[string]struct {
		auth     string
		logins   map[string]string
		old, now string
	}{
		"by registry":                {"b", map[string]string{"old.example": "a", "now.example": "b"}, "a", "b"},
		"none for the present image": {"", map[string]string{"old.example": "a"}, "a", ""},
	} {
		s := store.New()
		err := s.Update(context.Background(), func(tx *store.Tx) error {
			svc := &api.Service{Meta: api.Meta{ID: "s"}, RegistryAuth: secret.New(tt.auth), RegistryAuths: secret.MapValues(tt.logins, secret.New)}
			svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "now.example/web"}
			err := tx.Put(svc)
			for _, id := range []string{"old", "now"} {
				r := &api.Revision{Meta: api.Meta{ID: id}, ServiceID: "s"}
				r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: id + ".example/web"}
				err = errors.Join(err, tx.Put(r), tx.Put(&api.Task{Meta: api.Meta{ID: id}, ServiceID: "s", Revision: id, NodeID: "n"}))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		for id, want := range map[string]string{"old": tt.old, "now": tt.now} {
			task, _ := s.View().Tasks.Get(id)
			if got := assignment(s.View(), task, tables{}).RegistryAuth; got.Reveal() != want {
				t.Errorf("%s: the task with image %s.example/web gets %q, want %q", name, id, got, want)
			}
		}
	}
}

// TestTasksGetLoginsOfMountedImages checks that tasks get registry credentials for the images that they
// mount. The cluster's credentials take precedence, as they do for the container's main image.
func TestTasksGetLoginsOfMountedImages(t *testing.T) {
	s := store.New()
	svc := &api.Service{Meta: api.Meta{ID: "s"}}
	svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web.example/web", Mounts: []mount.Mount{
		{Type: mount.TypeImage, Source: "tools.example/a"}, {Type: mount.TypeImage, Source: "public.example/b"}, {Type: mount.TypeVolume, Source: "web.example/c"},
	}}
	svc.SetRegistryAuths(secret.MapValues(map[string]string{"tools.example": "service", "web.example": "web"}, secret.New))
	r := &api.Revision{Meta: api.Meta{ID: "r"}, ServiceID: "s", Spec: svc.Spec}
	task := &api.Task{Meta: api.Meta{ID: "t"}, ServiceID: "s", Revision: "r", NodeID: "n"}
	if err := s.Update(context.Background(), func(tx *store.Tx) error {
		return errors.Join(tx.Put(svc), tx.Put(r), tx.Put(task), tx.Put(&api.Registry{Meta: api.Meta{ID: "x"}, Host: "tools.example", Auth: secret.New("cluster")}))
	}); err != nil {
		t.Fatal(err)
	}
	a, want := assignment(s.View(), task, tables{}), map[string][]secret.Value{"tools.example": {secret.New("cluster"), secret.New("service")}}
	if !reflect.DeepEqual(a.MountAuths, want) || a.RegistryAuth.Reveal() != "web" || !a.ClusterAuth.IsZero() {
		t.Errorf("mounted images %v, the container's %q and %q", a.MountAuths, a.ClusterAuth, a.RegistryAuth)
	}
}

// TestHostPortsKeepTheirAddresses checks that during an update, the host-mode ports of old tasks stay bound
// only to the IP addresses in their own revision. Nodes with earlier releases are not told about these ports,
// because they would open the ports on all addresses.
func TestHostPortsKeepTheirAddresses(t *testing.T) {
	for name, tt := range map[string]struct {
		was, now   string // The value of the host IP label in the task's revision (was) and in the current service spec (now).
		sent, want string // The ports as earlier releases read them (sent) and as the routing mesh receives them (want).
	}{
		"label removed":        {"127.0.0.1", "", "", "127.0.0.1:5432/tcp"},
		"label of another":     {"127.0.0.1:5432", "127.0.0.1:5433", "", "127.0.0.1:5432/tcp"},
		"label is new":         {"", "127.0.0.1", "5432/tcp", "5432/tcp"},
		"label of another had": {"127.0.0.1:80", "127.0.0.1", "5432/tcp", "5432/tcp"},
	} {
		t.Run(name, func(t *testing.T) {
			s := store.New()
			svc, rev := &api.Service{Meta: api.Meta{ID: "s"}}, &api.Revision{Meta: api.Meta{ID: "r"}, ServiceID: "s"}
			svc.Spec.Labels, rev.Spec.Labels = map[string]string{api.HostIPLabel: tt.now}, map[string]string{api.HostIPLabel: tt.was}
			task := &api.Task{Meta: api.Meta{ID: "t"}, ServiceID: "s", Revision: "r", NodeID: "n"}
			task.Status.PortStatus.Ports = []swarm.PortConfig{{Protocol: "tcp", TargetPort: 5432, PublishedPort: 5432, PublishMode: swarm.PortConfigPublishModeHost}}
			if err := s.Update(t.Context(), func(tx *store.Tx) error { return errors.Join(tx.Put(svc), tx.Put(rev), tx.Put(task)) }); err != nil {
				t.Fatal(err)
			}
			head, _, _ := headOf(svc, s.View(), false)
			a := newAssembly(welcome{})
			a.add(&leaderFrame{Node: &api.Node{}})
			for _, data := range [][]byte{head, backendItem(task, s.View(), "").data} {
				var f leaderFrame
				if err := json.Unmarshal(data, &f); err != nil {
					t.Fatal(err)
				}
				if f.Backend != nil {
					if got := portNames(f.Backend.Backend.Ports); got != tt.sent {
						t.Errorf("earlier releases read %q, want %q", got, tt.sent)
					}
				}
				a.add(&f)
			}
			state, err := a.state(1)
			if err != nil {
				t.Fatal(err)
			}
			if got := portNames(state.Endpoints["s"].Backends[0].Ports); got != tt.want {
				t.Errorf("the mesh gets %q, want %q", got, tt.want)
			}
		})
	}
}

func portNames(all []api.Port) string {
	var names []string
	for _, p := range all {
		names = append(names, p.Name())
	}
	return strings.Join(names, " ")
}
