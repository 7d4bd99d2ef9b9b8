package api

// GitStack is a stack that follows a repository.
type GitStack struct {
	Meta
	Stack string
}

// Kind implements Object.
func (*GitStack) Kind() Kind { return KindGitStack }
