package api

// OutboundLimit keeps the connections that are opened for a caller away from the addresses of OnlyFromNode. Its
// fields are exceptions for registries. A nil limit allows all addresses. Package outbound enforces it.
type OutboundLimit struct {
	// Ports are allowed on 127.0.0.1 and ::1, because the cluster itself publishes them there.
	Ports []uint16 `json:",omitempty"`
	// Registries are hosts, as in image references, for which the cluster has a login. They may have any address.
	Registries []string `json:",omitempty"`
}

// HasGuardedImages reports whether the registries of the requester's spec are subject to an OutboundLimit.
func (r *Requester) HasGuardedImages() bool { return r != nil && r.GuardedImages }

// HasGuardedImages reports whether the registries of one of the service's tasks are subject to an OutboundLimit.
func (s *Service) HasGuardedImages(t *Task) bool {
	switch {
	case t.OneOff != nil && t.OneOff.Kind == OneOffRun:
		return t.OneOff.GuardedImages
	case t.Revision != s.Revision && t.Revision == s.PreviousRevision:
		return s.PreviousRequester.HasGuardedImages()
	}
	return s.Requester.HasGuardedImages()
}

// BuildLimit restricts what the Dockerfile of a limited caller may refer to.
type BuildLimit struct {
	// Outbound is nil for a caller with PrivilegeHostNetwork.
	Outbound *OutboundLimit `json:",omitempty"`
	// Stacks are those whose images from BuildRegistry the build may use; none for all stacks.
	Stacks []string `json:",omitempty"`
}
