package api

// StackPreview is a copy of a stack that is removed after its time.
type StackPreview struct {
	Meta
	Stack string
}

// Kind implements Object.
func (*StackPreview) Kind() Kind { return KindStackPreview }
