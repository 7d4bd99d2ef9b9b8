package doctor

// JobLeftover is a webhook or git stack that still acts with the permissions of a CI job's login.
type JobLeftover struct {
	Hook, Stack string // the name of the webhook or, if Hook is empty, the name of the git stack
	Login       string
}

// jobLeftovers warns about access that has outlived the CI job that created it. Such access keeps working, so
// it would otherwise go unnoticed.
func (f *findings) jobLeftovers(all []JobLeftover) {
	for _, l := range all {
		text := "keeps the permissions of the CI login " + l.Login + ", and these permissions do not expire"
		if l.Hook != "" {
			f.warn(CheckAccess, "hook "+l.Hook, text, `remove the webhook with "shoal hook rm `+l.Hook+`"; if you still need it, create it again with a token`)
			continue
		}
		f.warn(CheckAccess, "stack "+l.Stack, "the stack deploys from git, and "+text,
			`repeat the --git command with a token, or stop deploying from git with "shoal stack unfollow `+l.Stack+`"`)
	}
}
