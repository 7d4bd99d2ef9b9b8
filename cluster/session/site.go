package session

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// addSite adds to an endpoint what the built-in reverse proxy needs besides the service's labels and tasks.
func addSite(e *api.Endpoint, s *api.Service, v *store.View, hasBackends bool) {
	if r, ok := v.Revisions.Get(s.Revision); ok {
		e.Revision = r.Number
	}
	e.Maintenance = s.Maintenance
	isStopped := s.AwaitsRestore || s.Spec.Labels[api.RestoringDataLabel] != ""
	// A service that has scaled to zero needs the request that wakes it.
	hasReplicas := !s.Settings().Stopped && (api.Global(s.Spec.Mode) || api.Replicas(s.Spec.Mode) > 0)
	isStarting := hasReplicas && !hasBackends && v.IsBeingRestored(s)
	if (isStopped || isStarting) && e.Maintenance == nil {
		e.Maintenance = &api.HTTPMaintenance{}
	}
	pages := api.HTTPPages{Error: pageOf(s, api.ErrorPageLabel, v), Maintenance: pageOf(s, api.MaintenancePageLabel, v)}
	if pages.Error != nil || pages.Maintenance != nil {
		e.Pages = &pages
	}
}

// pageOf returns the data of the config that a label names, or nil. A new version of a config changes the service, so the
// endpoint does not have to follow the config.
func pageOf(s *api.Service, label string, v *store.View) []byte {
	ref := api.PageConfig(&s.Spec, label)
	if ref == nil {
		return nil
	}
	config, ok := v.Configs.Get(ref.ConfigID)
	if !ok || config.Size > api.MaxPageSize {
		return nil
	}
	data, _ := api.JoinChunks(config.Pieces, config.Size, v.Chunks.Get) // Without its data, the default page is shown.
	return data
}
