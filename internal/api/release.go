package api

// Release is one deployment of a stack.
type Release struct {
	Meta
	Stack string
}

// Kind implements Object.
func (*Release) Kind() Kind { return KindRelease }
