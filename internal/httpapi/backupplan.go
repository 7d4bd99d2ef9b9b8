package httpapi

import (
	"shoal/cluster/api"
	"shoal/internal/archive"
	"shoal/service/backups"
	"shoal/service/control/feature"
)

func planClusterRestore(r *request, in feature.Body[api.RestoreRequest]) (api.RestorePlan, error) {
	return backups.PlanClusterRestore(r.Context(), archive.Open, in.Body)
}
