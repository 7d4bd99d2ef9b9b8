package volumes

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// PlanOnce computes one plan for the volumes and discards it.
func PlanOnce(v *store.View) { plan(v, nil, time.Now(), time.Now(), api.NewID) }
