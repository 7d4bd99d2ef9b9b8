package console

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// file describes a secret or a config, including all of its retained versions.
type file struct {
	Name, Stack string
	// ID is the ID of the current version. It is empty if only old versions remain, which are kept for
	// service rollbacks.
	ID      string
	Version uint64
	Changed time.Time
	Users   names      // Users are the services that use the current version.
	Behind  []fileUser // Behind are the services that use an older version.
}

// fileUser is a service that uses a specific version of a secret or config.
type fileUser struct {
	Service string
	Version uint64
}

// stored is an entry in the API's list of secrets or configs. The data of the secret or config is not decoded.
type stored struct {
	ID        string
	CreatedAt time.Time
	Spec      swarm.Annotations
	Shoal     *struct {
		Version uint64
		Retired bool
	}
}

// secretsAndConfigsPage is the data for the page that lists all secrets and configs.
type secretsAndConfigsPage struct {
	Secrets, Configs *fileListing // Each list is nil if the user lacks permission to read it.
}

// fileListing is either the list of secrets or the list of configs.
type fileListing struct {
	excerpt[file]
	To     string // To is the path prefix of the items' detail pages. It is empty if the items have no detail pages.
	Users  bool   // Users is true if the user has permission to read services.
	Kind   string // Kind is "secret" or "config".
	Rights rights
}

// Finder returns the form that searches both secrets and configs.
func (c secretsAndConfigsPage) Finder(path, hint string) searchForm {
	all, search := 0, ""
	for _, s := range []*fileListing{c.Secrets, c.Configs} {
		if s != nil {
			all, search = all+s.All, s.Search
		}
	}
	return newSearchForm(path, hint, search, all)
}

func files(v *visit) (any, error) {
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	services, err := v.services(rights)
	if err != nil {
		return nil, err
	}
	var page secretsAndConfigsPage
	for _, kind := range []struct {
		name, to string
		ids      func(*swarm.ContainerSpec) []string
		into     **fileListing
	}{
		{"secret", "", func(c *swarm.ContainerSpec) []string { ids, _ := api.FileIDs(c); return ids }, &page.Secrets},
		{"config", "configs/", func(c *swarm.ContainerSpec) []string { _, ids := api.FileIDs(c); return ids }, &page.Configs},
	} {
		if !rights.May("read " + kind.name) {
			continue
		}
		list, err := cachedForVisit(v, kind.name, specsEvery, func() ([]stored, error) {
			return client.GetDocker[[]stored](v.Context(), v.cluster, "/"+kind.name+"s?versions=1")
		})
		if err != nil {
			return nil, err
		}
		found := search(v, versions(list, services, kind.ids), func(f file) string {
			text := append([]string{f.Name}, f.Users...)
			for _, u := range f.Behind {
				text = append(text, u.Service)
			}
			return strings.Join(text, " ")
		})
		*kind.into = &fileListing{found, kind.to, rights.May("read service"), kind.name, rights}
	}
	return page, nil
}

// versions returns the secrets or configs sorted by name, each with the services that use any of its versions.
func versions(list []stored, services []swarm.Service, ids func(*swarm.ContainerSpec) []string) []file {
	byName, byID := map[string]*file{}, map[string]*stored{}
	for i := range list {
		s := &list[i]
		byID[s.ID] = s
		f := byName[s.base()]
		if f == nil {
			f = &file{Name: s.base(), Stack: s.Spec.Labels[api.StackLabel]}
			byName[f.Name] = f
		}
		if s.Shoal == nil || !s.Shoal.Retired {
			f.ID = s.ID
		}
		if n := s.number(); n >= f.Version {
			f.Version, f.Changed = n, s.CreatedAt
		}
	}
	for _, service := range services {
		for _, id := range ids(service.Spec.TaskTemplate.ContainerSpec) {
			s := byID[id]
			if s == nil {
				continue
			}
			f := byName[s.base()]
			// A service may mount the same secret or config at several paths. The references of one service
			// are processed consecutively, so comparing with the last entry avoids duplicates.
			if user := service.Spec.Name; s.number() == f.Version {
				if len(f.Users) == 0 || f.Users[len(f.Users)-1] != user {
					f.Users = append(f.Users, user)
				}
			} else if u := (fileUser{user, s.number()}); !slices.Contains(f.Behind, u) && len(f.Behind) < maxNamesShown {
				f.Behind = append(f.Behind, u)
			}
		}
	}
	out := make([]file, 0, len(byName))
	for _, f := range byName {
		out = append(out, *f)
	}
	slices.SortFunc(out, func(a, b file) int { return cmp.Or(format.Naturally(a.Name, b.Name), strings.Compare(a.ID, b.ID)) })
	return out
}

// base returns the name of the secret or config without the "@version" suffix that old versions have.
func (s *stored) base() string {
	if s.Shoal != nil && s.Shoal.Retired {
		name, _, _ := strings.Cut(s.Spec.Name, "@")
		return name
	}
	return s.Spec.Name
}

func (s *stored) number() uint64 {
	if s.Shoal == nil {
		return 1
	}
	return s.Shoal.Version
}

// configDetailPage is the data for the detail page of a config.
type configDetailPage struct {
	swarm.Config
	Text string
	Size uint64
	Cut  bool // Cut is true if Text is truncated.
}

// maxConfigBytes is the maximum number of bytes of a config that the page shows.
const maxConfigBytes = 128 << 10

func config(v *visit) (any, error) {
	c, _, err := v.conn.ConfigInspectWithRaw(v.Context(), v.name())
	if err != nil {
		return nil, err
	}
	s := configDetailPage{Config: c, Size: uint64(len(c.Spec.Data))}
	text := c.Spec.Data
	s.Cut = len(text) > maxConfigBytes
	if s.Cut {
		text = text[:maxConfigBytes]
		for len(text) > 0 && !utf8.RuneStart(c.Spec.Data[len(text)]) { // Do not truncate in the middle of a UTF-8 character.
			text = text[:len(text)-1]
		}
	}
	if utf8.Valid(text) && !slices.Contains(text, 0) {
		s.Text = string(text)
	}
	return s, nil
}
