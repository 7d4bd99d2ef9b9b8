package observe

import (
	"github.com/shoal-cluster/shoal/cluster/api"
)

// ChangeTries is the maximum number of attempts for an update that conflicts with other updates, including
// updates by the managers themselves.
const ChangeTries = 10

// Retry calls the given function again if its update failed because another update changed the object first.
// Each attempt starts from the object's new version.
func Retry(try func() error) error {
	var err error
	for range ChangeTries {
		if err = try(); api.ReasonOf(err).Code != api.ReasonOutOfSequence {
			break
		}
	}
	return err
}
