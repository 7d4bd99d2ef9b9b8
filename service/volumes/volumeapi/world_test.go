package volumeapi_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// world is a test cluster with the nodes n1, n2 and n3, in which no controller runs. Package volumes has the
// tests for the effects of volume operations.
type world struct {
	*controltest.World
	answers api.VolumeAnswers
}

func newWorld(t *testing.T) *world {
	w := &world{World: controltest.New(t), answers: api.VolumeAnswers{}}
	w.Volumes = w
	for i := 1; i <= 3; i++ {
		id := fmt.Sprint("node", i)
		if i > 1 {
			w.Put(&api.Node{
				Meta: api.Meta{ID: id}, Role: swarm.NodeRoleWorker, Description: swarm.NodeDescription{Hostname: fmt.Sprint("n", i)},
				Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker, Availability: swarm.NodeAvailabilityActive},
			})
		}
		w.Upgraded(id, true)
		w.answers[id] = api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}, Free: 1000}
	}
	return w
}

func (w *world) InspectVolumes(context.Context, []string, bool, ...string) api.VolumeAnswers {
	return w.answers
}

func (*world) RunVolumeJob(context.Context, string, api.VolumeJob, func(uint64)) (api.JobResult, error) {
	return api.JobResult{}, errors.New("wrong passphrase")
}

// follow stores volume objects as the volume Controller would. New volumes get their data on n1.
func (w *world) follow() {
	for _, u := range volumes.NewSurvey(w.View()).Volumes {
		u.Follow()
		v := api.Clone(u.Volume)
		v.State = api.VolumeReady
		if v.ID == "" || u.Home == "" && u.State == api.VolumeLocating {
			v.ID, v.Home, v.Created = cmp.Or(v.ID, api.NewID()), "node1", true
			w.answers["node1"].Volumes[v.Name] = api.VolumeFacts{Exists: true, HasData: true}
		}
		w.Put(v)
	}
}

func (w *world) volume(name string) *api.Volume {
	v, _ := w.View().Volumes.One(store.ByName, name)
	return v
}

func (w *world) editVolume(name string, change func(*api.Volume)) {
	v := api.Clone(w.volume(name))
	change(v)
	w.Put(v)
}

func (w *world) editNode(id string, change func(*api.Node)) {
	n, _ := w.View().Nodes.Get(id)
	n = api.Clone(n)
	change(n)
	w.Put(n)
}

func (w *world) editCluster(change func(*api.Cluster)) {
	c := api.Clone(w.View().Cluster())
	change(c)
	w.Put(c)
}

func down(n *api.Node) { n.Status.State, n.DownSince = swarm.NodeStateDown, time.Now() }

type option = func(*swarm.ServiceSpec)

// mounts returns an option that mounts a volume with the given labels, each written as NAME=VALUE.
func mounts(name string, labels ...string) option {
	return func(s *swarm.ServiceSpec) {
		c, o := s.TaskTemplate.ContainerSpec, &mount.VolumeOptions{Labels: map[string]string{}}
		for _, l := range labels {
			name, value, _ := strings.Cut(l, "=")
			o.Labels[name] = value
		}
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: name, Target: fmt.Sprint("/data", len(c.Mounts)), VolumeOptions: o})
	}
}

func unmounted(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = nil }

func replicas(n uint64) option {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}
