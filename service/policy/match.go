package policy

import (
	"fmt"
	"path"
	"strings"

	"github.com/distribution/reference"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ImageName returns the name of an image including its registry, but without tag and digest. It returns "" if
// the reference is an image ID, which does not reveal where the image came from.
func ImageName(image string) string {
	ref, err := reference.ParseAnyReference(image)
	if err != nil {
		return ""
	}
	if named, ok := ref.(reference.Named); ok {
		return named.Name()
	}
	return ""
}

// Match reports whether an image name matches a pattern or lies below it. For example, both ghcr.io and
// ghcr.io/acme match ghcr.io/acme/web. A * matches any text within one path segment, so *.example.com can
// only match a registry host.
func Match(pattern, name string) bool {
	want, have := strings.Split(qualified(pattern), "/"), strings.Split(name, "/")
	if len(want) > len(have) {
		return false
	}
	for i, part := range want {
		if ok, err := path.Match(part, have[i]); err != nil || !ok {
			return false
		}
	}
	return true
}

func matchAny(patterns []string, name string) bool {
	for _, p := range patterns {
		if Match(p, name) {
			return true
		}
	}
	return false
}

// qualified adds the default registry and namespace that image names may omit. For example, nginx becomes
// docker.io/library/nginx.
func qualified(pattern string) string {
	host, rest, below := strings.Cut(pattern, "/")
	if strings.ContainsAny(host, ".:*") || host == "localhost" {
		host = api.RegistryHost(host)
		if !below {
			return host
		}
		return host + "/" + rest
	}
	if !below {
		return "docker.io/library/" + pattern
	}
	return "docker.io/" + pattern
}

func validatePattern(pattern string) error {
	_, rest, _ := strings.Cut(pattern, "/")
	switch _, err := path.Match(pattern, ""); {
	case pattern == "" || strings.HasPrefix(pattern, "/") || strings.HasSuffix(pattern, "/") || strings.Contains(pattern, "//"):
		return fmt.Errorf("%q: must be a registry or the name of an image, such as ghcr.io/acme/*", pattern)
	case strings.ContainsAny(rest, ":@"):
		return fmt.Errorf("%q: an image pattern must have no tag and no digest", pattern)
	case err != nil || strings.ContainsAny(pattern, "[]\\?"):
		return fmt.Errorf("%q: the only wildcard allowed in an image pattern is *", pattern)
	case strings.ToLower(rest) != rest:
		return fmt.Errorf("%q: image names cannot contain capital letters", pattern)
	}
	return nil
}
