package volumeapi

import (
	"context"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// Confirm accepts the data that a volume has now, although it is empty or far smaller than before. Tasks start
// with it, and it replaces the volume replicas, which go to the trash.
func Confirm(ctx context.Context, c *control.Control, name string) error {
	survey := volumes.NewSurvey(c.View())
	u, err := toConfirm(c, survey, name)
	if err != nil {
		return err
	}
	home := u.Home
	answers, err := inspect(ctx, c, []string{name}, false, home)
	if err != nil {
		return err
	}
	facts := answers[home].Volumes[name]
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := toConfirm(c, survey, name)
		if err != nil {
			return nil, err
		}
		if u.Home != home {
			return nil, refuse("volume %s has changed meanwhile: try again", name)
		}
		survey.Confirm(u, facts, c.Now())
		return volumes.Group{u}, nil
	})
}

func toConfirm(c *control.Control, survey *volumes.Survey, name string) (*volumes.Use, error) {
	u, err := find(c, survey, name)
	if err != nil {
		return nil, err
	}
	if op := u.Operation; op == nil || op.Kind != api.OperationBackup {
		err = idle(u)
	}
	switch {
	case err != nil:
		return nil, err
	case u.Home == "":
		return nil, refuse("volume %s has no data yet", name)
	case !survey.Up(u.Home):
		return nil, refuse("the data of volume %s cannot be confirmed: %s", name, survey.Away(u.Home))
	}
	return u, nil
}
