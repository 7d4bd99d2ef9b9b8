package api

// These labels place a service in relation to other services of its stack.
const (
	// ApartLabel names an anti-affinity group. Each replica of the group's services is a member. Members run on different
	// nodes, and planned operations stop one member at a time.
	ApartLabel = SettingPrefix + "apart"
	// NearLabel names a service whose nodes new tasks prefer.
	NearLabel = SettingPrefix + "near"
)

// WaitsForMemberPrefix begins the messages that have the code ReasonWaitsForMember.
const WaitsForMemberPrefix = "one member at a time: "

// WaitsForDependentPrefix begins the messages that have the code ReasonWaitsForDependent.
const WaitsForDependentPrefix = "depends_on: "

// ApartKey identifies the anti-affinity group of a service with these labels, or is "" if it has none. A group belongs
// to one stack, so previews, restored copies and other users' stacks cannot block it. A canary is not a member, because
// it must be able to run while its service uses all nodes.
func ApartKey(labels map[string]string) string {
	if labels[ApartLabel] == "" || labels[CanaryOfLabel] != "" {
		return ""
	}
	return labels[StackLabel] + "/" + labels[ApartLabel]
}

func readPlacementName(v string, _ *Settings) error { return checkMemberNames(v) }
