package migration

import "github.com/shoal-cluster/shoal/cluster/api"

// tolerateUnfetched lets a stack that release 0.3.0 has deployed keep deploying without its submodules and Git LFS files,
// because that release has fetched none of them. Its deployments do not have the field Asked.
func tolerateUnfetched(g *api.GitStack) bool {
	tolerate := func(d **api.GitDeployment) bool {
		if *d == nil || (*d).Asked != 0 || (*d).Tolerated != "" {
			return false
		}
		*d = api.Clone(*d)
		(*d).Tolerated = api.AllGitPaths
		return true
	}
	last, live := tolerate(&g.Last), tolerate(&g.Live)
	return last || live
}
