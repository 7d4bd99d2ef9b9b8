package session

import (
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// appLogins computes api.NodeState.AppLogins once for all nodes that get the same state of the cluster.
type appLogins struct {
	mu     sync.Mutex
	index  uint64
	logins api.AppLogins
}

func (a *appLogins) of(v *store.View) api.AppLogins {
	if !hasConsole(v) {
		return api.AppLogins{}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.index == v.Index && a.logins.Key != nil {
		return a.logins
	}
	signer, err := appsession.NewSigner(v.Cluster(), v.Roles.All())
	if err != nil {
		return api.AppLogins{} // The nodes then accept no session, and each login reports the error.
	}
	a.index, a.logins = v.Index, signer.Logins(v.Tokens.All())
	return a.logins
}

func hasConsole(v *store.View) bool { return v.Cluster() != nil && v.Cluster().Console() != "" }

// previewsWithNewAccess returns the preview environments that a change may have made private or public.
func previewsWithNewAccess(v *store.View, d store.Dirty) (stacks []string) {
	if d.Kind == api.KindStackPreview {
		old, had := d.Old.(*api.StackPreview)
		now, has := v.StackPreviews.Get(d.ID)
		if has && (!had || old.IsPrivate() != now.IsPrivate()) {
			return []string{now.Stack}
		}
		return nil // The services of a removed preview stay private until they are gone.
	}
	old, _ := d.Old.(*api.GitStack)
	now, _ := v.GitStacks.Get(d.ID)
	hasPublicPreviews := func(g *api.GitStack) bool { return g != nil && slices.Contains(g.PreviewAllow, api.PreviewPublic) }
	if hasPublicPreviews(old) == hasPublicPreviews(now) {
		return nil
	}
	for preview := range v.StackPreviews.All() {
		if old != nil && preview.Of == old.Stack || now != nil && preview.Of == now.Stack {
			stacks = append(stacks, preview.Stack)
		}
	}
	return stacks
}
