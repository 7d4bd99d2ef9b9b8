package service

import (
	"shoal/cluster/store"
	"shoal/internal/api"
)

// QuotaUse returns what quotas count of a service.
func QuotaUse(v *store.View, s *api.Service) api.QuotaUse { return quotaUse(v, s) }
