package console

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func (s *console) paletteArea() area {
	return area{handlers: map[string]http.HandlerFunc{"GET /palette": s.servePalette}}
}

// paletteEntry is a page or an object that the keyboard palette can jump to.
type paletteEntry struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	Path string `json:"path"`
}

// paletteIndex is what a browser loads when the palette opens. The browser searches it.
type paletteIndex struct {
	Entries []paletteEntry `json:"entries"`
	// Missing lists the kinds of objects that could not be read.
	Missing []string `json:"missing,omitempty"`
}

// paletteSource lists the objects of one kind. The page of an object is prefix followed by the object's name.
type paletteSource struct {
	kind, needs, prefix string
	list                func() ([]string, error)
}

// namedBy returns a function that turns the response of the API into a list of names.
func namedBy[T any](name func(T) string) func([]T, error) ([]string, error) {
	return func(all []T, err error) (names []string, _ error) {
		for _, object := range all {
			names = append(names, name(object))
		}
		return names, err
	}
}

func (v *visit) paletteSources(r rights) []paletteSource {
	ctx := v.Context()
	fileNames := namedBy(func(f stored) string { return f.Spec.Name })
	return []paletteSource{
		{"stack", "read service", "stacks/", func() ([]string, error) {
			deployed, err := namedBy(func(s swarm.Service) string { return s.Spec.Labels[api.StackLabel] })(v.services(r))
			fromGit, gitErr := namedBy(func(g api.GitStatus) string { return g.Stack })(v.cluster.GitStacks(ctx))
			return append(deployed, fromGit...), cmp.Or(err, gitErr)
		}},
		{"service", "read service", "services/", func() ([]string, error) {
			return namedBy(func(s swarm.Service) string { return s.Spec.Name })(v.services(r))
		}},
		{"volume", "read service", "volumes/", func() ([]string, error) {
			return namedBy(func(s api.VolumeStatus) string { return s.Name })(v.cluster.Volumes(ctx, endpoint.VolumeParams{}))
		}},
		{"node", "read node", "nodes/", func() ([]string, error) {
			return namedBy(func(n member) string { return n.Ref })(v.members())
		}},
		{"domain", "read service", "routes?q=", func() ([]string, error) {
			routes, err := v.cluster.HTTPRoutes(ctx)
			return domainsOfRoutes(routes), err
		}},
		{"network", "read network", "networks?q=", func() ([]string, error) {
			return namedBy(func(n network.Inspect) string { return n.Name })(v.cluster.Networks(ctx, endpoint.NetworkFilter{}))
		}},
		{"secret", "read secret", "files?q=", func() ([]string, error) {
			return fileNames(client.GetDocker[[]stored](ctx, v.cluster, "/secrets"))
		}},
		{"config", "read config", "configs/", func() ([]string, error) {
			return fileNames(client.GetDocker[[]stored](ctx, v.cluster, "/configs"))
		}},
		{"token", "read token", "access?q=", func() ([]string, error) {
			return namedBy(func(t api.TokenSummary) string { return t.Name })(v.cluster.Tokens(ctx))
		}},
		{"role", "read token", "access#role-", func() ([]string, error) {
			return namedBy(func(r api.Role) string { return r.Name })(v.cluster.Roles(ctx))
		}},
		{"policy", "read policy", "access/policies#policy-", func() ([]string, error) {
			return namedBy(func(p api.PolicySummary) string { return p.Name })(v.cluster.Policies(ctx))
		}},
		{"registry", "read registry", "registries?q=", func() ([]string, error) {
			return namedBy(func(r endpoint.RegistryInfo) string { return r.Host })(v.cluster.Registries(ctx))
		}},
		{"webhook", "read service", "webhooks?q=", func() ([]string, error) {
			return namedBy(func(h api.HookSummary) string { return h.Name })(v.cluster.Webhooks(ctx))
		}},
		{"DNS provider", needsAllStacks, "dns-providers#provider-", func() ([]string, error) {
			return namedBy(func(p api.DNSProvider) string { return p.Domain })(v.cluster.DNSProviders(ctx))
		}},
		{"receiver", needsAllStacks, "alerts#receiver-", func() ([]string, error) {
			return namedBy(func(r api.ReceiverSummary) string { return r.Name })(v.cluster.AlertReceivers(ctx))
		}},
	}
}

func domainsOfRoutes(routes []api.HTTPRoute) (domains []string) {
	for _, r := range routes {
		for _, match := range hostRule().FindAllStringSubmatch(r.Rule, -1) {
			domains = append(domains, match[1])
		}
	}
	return domains
}

func (v *visit) paletteIndex(r rights) (index paletteIndex) {
	for _, t := range tabs(pageTemplateData{Rights: r}) {
		index.Entries = append(index.Entries, paletteEntry{"page", t.Label, t.Path})
	}
	for _, source := range v.paletteSources(r) {
		if !r.May(source.needs) {
			continue // A refused request would appear in the audit log.
		}
		names, err := source.list()
		if err != nil {
			index.Missing = append(index.Missing, source.kind)
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if name != "" {
				index.Entries = append(index.Entries, paletteEntry{source.kind, name, source.prefix + url.PathEscape(name)})
			}
		}
	}
	return index
}

func (s *console) servePalette(w http.ResponseWriter, r *http.Request) {
	v, err := s.visit(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer v.conn.Close()
	rights, err := v.rights()
	if err != nil {
		http.Error(w, plain(err), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	out := compressed(w, r)
	defer out.Close()
	_ = json.NewEncoder(out).Encode(v.paletteIndex(rights)) // The browser may have disconnected.
}
