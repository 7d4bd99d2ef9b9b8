package api

// Hook is an address that updates a service or a stack.
type Hook struct {
	Meta
	Name string
}

// Kind implements Object.
func (*Hook) Kind() Kind { return KindHook }
