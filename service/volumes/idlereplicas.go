package volumes

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// BelongsToIdleReplica reports whether a volume is unused only because the replica that writes it is stopped, or was removed
// by the autoscaler. The replica gets the data back when it returns, so the data must stay in step with the rest of its stack.
func (u *Use) BelongsToIdleReplica(serviceID string, spec *swarm.ServiceSpec) bool {
	if len(u.Users) > 0 || u.State != api.VolumeReady || u.Labels[api.StackLabel] != spec.Labels[api.StackLabel] {
		return false
	}
	writesVolume := func(m api.VolumeMount) bool { return m.Name == u.Name && m.PerSlot && !m.ReadOnly }
	// The name has the slot's number, possibly after other digits.
	for digits := range strings.FieldsFuncSeq(u.Name, func(r rune) bool { return !unicode.IsDigit(r) }) {
		for i := range digits {
			slot, err := strconv.Atoi(digits[i:])
			mayReturn := slot <= max(1, api.Replicas(spec.Mode)) || spec.Labels[api.AutoscaleLabel] != ""
			if err == nil && mayReturn && slices.ContainsFunc(api.VolumeMounts(serviceID, spec, slot), writesVolume) {
				return true
			}
		}
	}
	return false
}
