package volumes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// This file has the helpers that simulate user actions on the test cluster and check what users see.

type option = func(*swarm.ServiceSpec)

// mounts returns an option that mounts a volume with the given labels, each written as NAME=VALUE.
func mounts(name string, labels ...string) option {
	return func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{
			Type: mount.TypeVolume, Source: name, Target: fmt.Sprint("/data", len(c.Mounts)), VolumeOptions: &mount.VolumeOptions{Labels: labelMap(labels...)},
		})
	}
}

// readOnly makes the mounts of the earlier options read-only.
func readOnly(s *swarm.ServiceSpec) {
	for i := range s.TaskTemplate.ContainerSpec.Mounts {
		s.TaskTemplate.ContainerSpec.Mounts[i].ReadOnly = true
	}
}

func labelMap(labels ...string) map[string]string {
	out := map[string]string{}
	for _, l := range labels {
		name, value, _ := strings.Cut(l, "=")
		out[name] = value
	}
	return out
}

func labeled(labels ...string) option {
	return func(s *swarm.ServiceSpec) { s.Labels = labelMap(labels...) }
}

func replicas(n uint64) option {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func constrained(constraints ...string) option {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{Constraints: constraints} }
}

// job returns an option that turns a service into a job that runs for the given duration.
func job(lasts string) option {
	return func(s *swarm.ServiceSpec) {
		s.Mode, s.TaskTemplate.ContainerSpec.Command = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}, []string{lasts}
	}
}

func startFirst(s *swarm.ServiceSpec) {
	s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1}
}

func restarted(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }

func (w *world) create(name string, options ...option) {
	w.t.Helper()
	w.record.note("create %s as %.4s", name, w.Create(controltest.Spec(name, options...)).ID)
}

// deploy creates a service whose volumes get the given node as their first home node, and waits until the
// service is running.
func (w *world) deploy(name, nodeID string, options ...option) {
	w.t.Helper()
	others := func(a swarm.NodeAvailability) {
		for id := range w.nodes {
			if id != nodeID {
				w.availability(id, a)
			}
		}
	}
	others(swarm.NodeAvailabilityPause)
	w.create(name, options...)
	w.runs(name, nodeID)
	others(swarm.NodeAvailabilityActive)
}

func (w *world) change(name string, options ...option) {
	w.t.Helper()
	w.record.note("update %s", name)
	for {
		s, _ := w.View().Services.One(store.ByName, name)
		next := specs.Copy(s.Spec)
		for _, change := range options {
			change(&next)
		}
		err := controltest.Confirming(w.ctx, func(ctx context.Context) error {
			return serviceapi.Update(ctx, w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
		})
		if !errors.Is(err, control.ErrOutOfSequence) && controltest.ErrorText(err) != control.ErrOutOfSequence.Error() {
			w.must(err)
			return
		}
	}
}

func (w *world) removeService(name string) {
	w.t.Helper()
	w.record.note("remove %s", name)
	w.must(serviceapi.Remove(w.ctx, w.Control, name))
}

func (w *world) availability(id string, a swarm.NodeAvailability) {
	w.record.note("%s: %s", id, a)
	w.editNode(id, func(n *api.Node) { n.Spec.Availability = a })
}

func (w *world) move(name, to string) error {
	_, err := volumeapi.Move(w.ctx, w.Control, api.VolumeMove{Names: []string{name}, Node: to, All: true})
	w.record.note("move %s to %s: %v", name, to, err)
	return err
}

func (w *world) failOver(name, to string, force bool) error {
	started, err := volumeapi.FailOver(w.ctx, w.Control, api.VolumeMove{Names: []string{name}, Node: to, Force: force})
	if force {
		w.locked(func() { w.forced = append(w.forced, started.ID) })
	}
	w.record.note("fail over %s to %s: %v", name, to, err)
	return err
}

func (w *world) setHome(name, nodeID string, force bool) error {
	was, _ := w.record.allowEarlier(name, true)
	err := volumeapi.Update(w.ctx, w.Control, name, api.VolumeChange{Home: nodeID, Force: force})
	if w.record.note("home of %s is %s: %v", name, nodeID, err); err != nil && !was {
		w.record.allowEarlier(name, false)
	}
	return err
}

func (w *world) relabel(name string, labels ...string) error {
	w.record.note("label %s: %s", name, labels)
	return volumeapi.Update(w.ctx, w.Control, name, api.VolumeChange{AddLabels: labelMap(labels...)})
}

func plan(every time.Duration) api.BackupPlan {
	return api.BackupPlan{Target: api.BackupTarget{URL: "/backups"}, Passphrase: secret.New("long enough"), Every: every}
}

func (w *world) backUp(name string, every time.Duration) error {
	_, err := volumeapi.BackUp(w.ctx, w.Control, name, api.BackupRequest{BackupPlan: plan(every)})
	w.record.note("back up %s: %v", name, err)
	return err
}

func (w *world) restore(name string, r api.BackupRequest) error {
	r.BackupPlan = plan(0)
	_, err := volumeapi.Restore(w.ctx, w.Control, name, r)
	w.record.note("restore %s on %s: %v", name, r.Node, err)
	return err
}

// volume returns the stored volume with the given name, or an empty volume if there is none.
func (w *world) volume(name string) *api.Volume {
	if v, ok := w.View().Volumes.One(store.ByName, name); ok {
		return v
	}
	return &api.Volume{}
}

func (w *world) tasks(service string) []*api.Task {
	v := w.View()
	s, _ := v.Services.One(store.ByName, service)
	return slices.Collect(v.Tasks.By(store.ByService, s.ID))
}

// runsOn returns the nodes of a service's tasks whose actual and desired states are both running.
func (w *world) runsOn(service string) (ids []string) {
	for _, t := range w.tasks(service) {
		if t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning {
			ids = append(ids, t.NodeID)
		}
	}
	slices.Sort(ids)
	return ids
}

func (w *world) same(what string, got func() []string, want ...string) {
	w.t.Helper()
	w.until(func() string {
		if now := got(); !slices.Equal(now, want) {
			return fmt.Sprintf("%s: %q, want %q", what, now, want)
		}
		return ""
	})
}

// runs waits until the tasks of a service run on these nodes.
func (w *world) runs(service string, on ...string) {
	w.t.Helper()
	w.same("nodes of "+service, func() []string { return w.runsOn(service) }, on...)
	time.Sleep(100 * time.Millisecond) // give the volume Controller time to notice the running tasks
}

// waits blocks until a task of a service shows the given reason for not running.
func (w *world) waits(service, reason string) {
	w.t.Helper()
	w.await(service+" says: "+reason, func() bool {
		return slices.ContainsFunc(w.tasks(service), func(t *api.Task) bool { return strings.Contains(t.Status.Err, reason) })
	})
}

// completed waits until a job has completed a number of tasks on a node.
func (w *world) completed(service, nodeID string, n int) {
	w.t.Helper()
	w.await(fmt.Sprintf("%d tasks of %s are complete on %s", n, service, nodeID), func() bool {
		return n <= len(slices.DeleteFunc(w.tasks(service), func(t *api.Task) bool { return t.NodeID != nodeID || t.Status.State != swarm.TaskStateComplete }))
	})
}

func (w *world) completeCopies(name string) (ids []string) {
	for _, c := range w.volume(name).Copies {
		if c.At.IsZero() || c.Unwanted {
			c.NodeID += " (not complete)"
		}
		ids = append(ids, c.NodeID)
	}
	slices.Sort(ids)
	return ids
}

// copied waits until exactly the given nodes have complete replicas of a volume.
func (w *world) copied(name string, on ...string) {
	w.t.Helper()
	w.same("copies of "+name, func() []string { return w.completeCopies(name) }, on...)
}

func (w *world) reaches(name string, phase api.OperationPhase) {
	w.t.Helper()
	w.await(name+" is "+string(phase), func() bool { op := w.volume(name).Operation; return op != nil && op.Phase == phase })
}

// ends waits for a volume's current operation to finish, and checks the operation's outcome.
func (w *world) ends(name string, failed bool, text string) {
	w.t.Helper()
	w.await("the operation of "+name+" has ended", func() bool { return w.volume(name).Operation == nil })
	if o := w.volume(name).Outcome; o == nil || o.Failed != failed || !strings.Contains(o.Text, text) {
		w.t.Fatalf("outcome of %s: %+v, want failed=%t with %q", name, o, failed, text)
	}
}

// failJobs makes volume jobs of the given kind fail, either before or after they take effect. An empty kind
// stops the failures.
func (w *world) failJobs(kind api.JobKind, afterEffect bool) {
	w.locked(func() {
		w.fault = func(_ string, job api.VolumeJob, done bool) error {
			if job.Kind == kind && done == afterEffect {
				return errors.New("no space left on device")
			}
			return nil
		}
	})
}

// removeNode simulates "node rm --force" for a node that has failed permanently.
func (w *world) removeNode(id string) {
	w.lose(id)
	w.crash(id)
	w.edit(func(tx *store.Tx) error { return tx.Delete(api.KindNode, id) })
}
