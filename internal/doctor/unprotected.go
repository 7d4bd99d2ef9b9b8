package doctor

import (
	"strings"

	"shoal/internal/api"
)

// unprotected warns of data that is lost or left behind when a task is replaced.
func (f *findings) unprotected(all []api.UnprotectedData) {
	for _, data := range all {
		for _, found := range data.ImageVolumes {
			f.warn(CheckVolumes, data.Service, found.String(), found.Remedy())
		}
		if len(data.LeftBehind) > 0 {
			f.warn(CheckVolumes, data.Service, api.LeftBehindPrefix+strings.Join(data.LeftBehind, ", "),
				`keep the data in a plain named volume with a home ("shoal volume update --home NODE VOLUME"), or pin the service to its node with a constraint`)
		}
	}
}
