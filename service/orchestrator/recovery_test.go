package orchestrator

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A recovery that does not fit into one transaction must still succeed, because the manager cannot lead before it has.
func TestRecoveryOfManyUnplacedTasks(t *testing.T) {
	state := store.New()
	var ids []string
	for i := range 2000 {
		ids = append(ids, fmt.Sprint("saved", i))
	}
	err := state.UpdateEach(t.Context(), append(ids, "placed"), func(tx *store.Tx, id string) error {
		task := &api.Task{Meta: api.Meta{ID: id}, ServiceID: "web"}
		task.Status.Err = strings.Repeat("no suitable node ", 100)
		if id == "placed" {
			task.NodeID = "n1"
		}
		return tx.Put(task)
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := AfterRecovery(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	tasks := state.View().Tasks
	if tasks.Len() != len(ids)+1 {
		t.Errorf("%d tasks exist, want %d", tasks.Len(), len(ids)+1)
	}
	for _, id := range ids {
		if _, exists := tasks.Get(id); exists {
			t.Fatalf("task %s has kept its ID", id)
		}
	}
	if _, exists := tasks.Get("placed"); !exists {
		t.Error("the task with a node has not kept its ID")
	}
}
