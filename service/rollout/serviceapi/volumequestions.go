package serviceapi

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// dockerDeploymentTime is how long "docker stack deploy" may take to create the services of a stack. Its requests do not say
// that they belong together.
const dockerDeploymentTime = time.Minute

// volumeQuestions returns the questions about the second writers and the mistyped volume labels that a change adds. A
// return to an earlier spec has none, because it may be what ends an outage.
func (ch *change) volumeQuestions(before, after *store.View, s *api.Service, began time.Time) []api.Question {
	if ch.Rollback || ch.restored != nil || ch.plansRestore {
		return nil
	}
	return append(volumeapi.NewSecondWriters(before, after, s, began), volumeapi.NewIgnoredLabels(before, s)...)
}

// refuseVolumeQuestions refuses a change whose volumeQuestions the user has not confirmed, whichever client asks for it. A
// dry run returns the questions instead. The steps of a planned deployment are not checked again: the first service of a
// new project may have written its volume by the time that the next service is created.
func (ch *change) refuseVolumeQuestions(tx *store.Tx, s *api.Service, now time.Time) error {
	if ch.isDryRun || ch.isPlanned {
		return nil
	}
	questions := ch.volumeQuestions(tx.Before(), &tx.View, s, now.Add(-dockerDeploymentTime))
	return api.RefuseUnanswered(ch.answered.Open(questions)...)
}
