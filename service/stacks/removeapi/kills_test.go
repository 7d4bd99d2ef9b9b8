package removeapi

import (
	"errors"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestAdviceOnKillsSeesDeletedTasks(t *testing.T) {
	s := store.New()
	update := func(change func(tx *store.Tx) error) {
		t.Helper()
		if err := s.Update(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	// Each service has one task, whose ID is also that of the service and of its revision.
	stackOf := map[string]string{"shop_slow": "shop", "shop_quick": "shop", "shop_earlier": "shop", "blog_slow": "blog"}
	exit := func(id string, notes ...api.Note) {
		update(func(tx *store.Tx) error {
			stored, _ := tx.Tasks.Get(id)
			task := api.Clone(stored)
			task.Status.State = swarm.TaskStateShutdown
			task.SetWarnings(notes)
			return tx.Put(task)
		})
	}
	for id, stack := range stackOf {
		revision := &api.Revision{Meta: api.Meta{ID: id}, ServiceID: id}
		revision.Spec.Annotations = swarm.Annotations{Name: id, Labels: map[string]string{api.StackLabel: stack}}
		revision.Spec.TaskTemplate.ContainerSpec = new(swarm.ContainerSpec)
		task := &api.Task{Meta: api.Meta{ID: id}, ServiceID: id, Revision: id}
		task.Status.State = swarm.TaskStateRunning
		update(func(tx *store.Tx) error { return errors.Join(tx.Put(revision), tx.Put(task)) })
	}
	killed := api.Note{Code: api.ReasonStopTimeout, Text: "killed"}
	exit("shop_earlier", killed)

	feed := s.Watch(api.KindTask)
	defer feed.Close()
	before, _, _ := feed.TakeView()
	exit("shop_slow", killed)
	exit("blog_slow", killed)
	exit("shop_quick")
	for id := range stackOf {
		update(func(tx *store.Tx) error {
			return errors.Join(tx.Delete(api.KindTask, id), tx.Delete(api.KindRevision, id))
		})
	}
	after, changes, _ := feed.TakeView()
	want := []string{`service shop_slow: killed: set "init: true" (--init) if the program has no signal handler, ` +
		"or raise stop_grace_period if it needs longer"}
	if got := adviceOnKills(before, after, changes, "shop"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
