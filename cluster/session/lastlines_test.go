package session

import (
	"strconv"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestLastLinesAreBounded(t *testing.T) {
	s := store.New()
	inCluster := 0
	for service := range maxLastLinesOfCluster/maxLastLinesOfService + 1 {
		kept := 0
		err := s.Update(t.Context(), func(tx *store.Tx) error {
			for range maxLastLinesOfService + 1 {
				failed := &api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: strconv.Itoa(service), Status: swarm.TaskStatus{State: swarm.TaskStateFailed}}
				keepLastLines(&tx.View, failed, []api.LogLine{{Text: "panic"}})
				kept += len(failed.LastLines())
				if err := tx.Put(failed); err != nil {
					return err
				}
			}
			return nil
		})
		if want := min(maxLastLinesOfService, maxLastLinesOfCluster-inCluster); err != nil || kept != want {
			t.Fatalf("service %d: %d tasks have lines, want %d: %v", service, kept, want, err)
		}
		inCluster += kept
	}
}

func TestLastLinesAreNotSentToNodes(t *testing.T) {
	s := store.New()
	revision := &api.Revision{Meta: api.Meta{ID: api.NewID()}}
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(revision) }); err != nil {
		t.Fatal(err)
	}
	failed := &api.Task{Revision: revision.ID, Status: swarm.TaskStatus{State: swarm.TaskStateFailed}}
	keepLastLines(s.View(), failed, []api.LogLine{{Text: "panic"}})
	if sent := assignment(s.View(), failed, tables{}).Task; len(sent.LastLines()) != 0 || len(failed.LastLines()) != 1 {
		t.Errorf("the node gets %v, and the store keeps %v", sent.LastLines(), failed.LastLines())
	}
}
