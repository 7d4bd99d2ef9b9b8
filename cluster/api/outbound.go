package api

// OutboundLimit blocks connections made on behalf of a caller to node-local IP addresses (see OnlyFromNode).
// Its fields are exceptions for registries. A nil limit allows all IP addresses. Package outbound enforces
// the limit.
type OutboundLimit struct {
	// Ports lists the ports that are allowed on 127.0.0.1 and ::1, because the cluster itself publishes them there.
	Ports []uint16 `json:",omitempty"`
	// Registries lists the registry hosts, written as in image references, for which the cluster has
	// credentials. These hosts may resolve to any IP address.
	Registries []string `json:",omitempty"`
}

// HasGuardedImages reports whether registry connections for the images in the spec that this user submitted
// are blocked from reaching node-local IP addresses; see OutboundLimit.
func (r *Requester) HasGuardedImages() bool { return r != nil && r.GuardedImages }

// HasGuardedImages reports whether connections to the registries of the given task's images are restricted by
// an OutboundLimit.
func (s *Service) HasGuardedImages(t *Task) bool {
	switch {
	case t.OneOff != nil && t.OneOff.Kind == OneOffRun:
		return t.OneOff.GuardedImages
	case t.Revision != s.Revision && t.Revision == s.PreviousRevision:
		return s.PreviousRequester.HasGuardedImages()
	}
	return s.Requester.HasGuardedImages()
}

// BuildLimit restricts which network addresses and images a Dockerfile may use when a caller with limited
// permissions builds it.
type BuildLimit struct {
	// Outbound blocks the build's connections to node-local IP addresses. It is nil if the caller may use the
	// host network (PrivilegeHostNetwork).
	Outbound *OutboundLimit `json:",omitempty"`
	// Stacks lists the stacks whose images in BuildRegistry the build may use. An empty list means all stacks.
	Stacks []string `json:",omitempty"`
}
