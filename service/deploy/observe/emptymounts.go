package observe

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
)

// emptyMountWarnings warns about volumes that stay empty below a VOLUME of the image while that VOLUME has data. That
// happens when a new version of an image stores its data at another path, as PostgreSQL 18 does.
func emptyMountWarnings(ctx context.Context, cluster Details, s swarm.Service) (warnings []string) {
	sizeOf := func(m api.VolumeMount) (bytes uint64, known bool) {
		status, err := cluster.Volume(ctx, m.Name, endpoint.VolumeParams{Size: true})
		if err != nil || status.Bytes == nil {
			return 0, false
		}
		return *status.Bytes, true
	}
	mounts := api.VolumeMounts(s.ID, &s.Spec, 1)
	for _, outer := range mounts {
		for _, inner := range mounts {
			isBelow := compose.IsImageVolume(outer.Labels) && api.PathContains(outer.Target, inner.Target)
			if !isBelow || inner.ReadOnly || compose.IsImageVolume(inner.Labels) {
				continue
			}
			if bytes, known := sizeOf(inner); !known || bytes > 0 {
				continue
			}
			if bytes, _ := sizeOf(outer); bytes > 0 {
				warnings = append(warnings, fmt.Sprintf("service %s: volume %s at %s is empty, while the image's VOLUME %s has data, "+
					"which is kept in volume %s. If you expect that data in %[2]s, check at which path the image stores it",
					s.Spec.Name, inner.Name, inner.Target, outer.Target, outer.Name))
			}
		}
	}
	return warnings
}
