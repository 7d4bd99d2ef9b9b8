package volumes

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

// BelongsToIdleReplica reports whether a volume is unused only because the autoscaler has removed the replica of a service
// that writes it. The replica gets the data back when it returns, so the data must stay in step with the rest of its stack.
func (u *Use) BelongsToIdleReplica(serviceID string, spec *swarm.ServiceSpec) bool {
	if len(u.Users) > 0 || u.State != api.VolumeReady || spec.Labels[api.AutoscaleLabel] == "" {
		return false
	}
	if u.Labels[api.StackLabel] != spec.Labels[api.StackLabel] {
		return false
	}
	// The name has the slot's number, possibly after other digits.
	for digits := range strings.FieldsFuncSeq(u.Name, func(r rune) bool { return !unicode.IsDigit(r) }) {
		for i := range digits {
			slot, err := strconv.Atoi(digits[i:])
			if err == nil && slices.Contains(api.WrittenVolumes(serviceID, spec, slot), u.Name) {
				return true
			}
		}
	}
	return false
}
