package volumeapi

import (
	"shoal/internal/api"
	"shoal/service/volumes"
)

// backupStatus returns what clients may see of a volume's default target and of all its targets, or nil if it has none.
func backupStatus(survey *volumes.Survey, u *volumes.Use) (*api.BackupStatus, []api.BackupStatus) {
	var all []api.BackupStatus
	for _, b := range u.Backups() {
		s := api.BackupStatus{
			Target:       b.Plan.Target.URL,
			Every:        b.Plan.Every,
			Keep:         b.Plan.Keep,
			Verify:       b.Plan.Verify,
			At:           b.At,
			VerifiedAt:   b.VerifiedAt,
			EarlierAt:    b.EarlierAt,
			Problem:      b.Problem,
			Warning:      b.Warning,
			Incomplete:   b.Incomplete,
			PruneProblem: b.PruneProblem,
			Shrunk:       b.Shrunk,
		}
		for _, l := range b.Locations {
			s.Locations = append(s.Locations, api.BackupLocationStatus{
				Node:    survey.NodeName(l.NodeID),
				At:      l.At,
				Storage: l.Storage,
				Down:    !survey.Up(l.NodeID),
				Removed: !survey.IsMember(l.NodeID),
			})
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		return nil, nil
	}
	return &all[0], all
}
