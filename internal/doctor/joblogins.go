package doctor

// JobLeftover is a webhook or git stack that acts with the rights of a CI job's login.
type JobLeftover struct {
	Hook, Stack string // the name of the webhook, or else of the git stack
	Login       string
}

// jobLeftovers warns of access that has outlived a CI job. It keeps working, so nothing else draws attention to it.
func (f *findings) jobLeftovers(all []JobLeftover) {
	for _, l := range all {
		text := "keeps the rights of the CI login " + l.Login + ", which does not expire here"
		if l.Hook != "" {
			f.warn(CheckAccess, "hook "+l.Hook, text, `remove it with "shoal hook rm `+l.Hook+`"; if you need it, create it again with a token`)
			continue
		}
		f.warn(CheckAccess, "stack "+l.Stack, "deploys from git, and "+text,
			`run "shoal stack deploy --git" again with a token, or stop it with "shoal stack unfollow `+l.Stack+`"`)
	}
}
