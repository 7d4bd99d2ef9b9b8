package serviceapi

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// secondWriters returns the questions about the second writers that a change starts. A return to an earlier spec has
// none, because it may be what ends an outage.
func (ch *change) secondWriters(before, after *store.View, s *api.Service) []api.Question {
	if ch.Rollback || ch.restored != nil || ch.plansRestore {
		return nil
	}
	return volumeapi.NewSecondWriters(before, after, s)
}

// refuseSecondWriters refuses a second writer that the user has not confirmed, whichever client asks for it. A dry run
// returns the questions instead. The steps of a planned deployment are not checked again: the first service of a new
// project may have written its volume by the time that the next service is created.
func (ch *change) refuseSecondWriters(tx *store.Tx, s *api.Service) error {
	if ch.isDryRun || ch.isPlanned {
		return nil
	}
	return api.RefuseUnanswered(ch.answered.Open(ch.secondWriters(tx.Before(), &tx.View, s))...)
}
