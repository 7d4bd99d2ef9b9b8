package api

import (
	"net"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Registry holds the cluster-wide credentials for an image registry, which all nodes and services use to pull
// from that registry. API responses never include Auth.
type Registry struct {
	Meta
	Host     string       // Host is written as in image references. Docker Hub is docker.io.
	Username string       // Username is empty if the credential is a token.
	Auth     secret.Value // Auth has the format of the X-Registry-Auth header.
}

// Kind implements Object.
func (*Registry) Kind() Kind { return KindRegistry }

// dockerHub is the host name of Docker Hub in image references. hubAddress is the key for Docker Hub in
// Docker's credential files.
const (
	dockerHub  = "docker.io"
	hubAddress = "index.docker.io"
)

// RegistryHost returns the host of a registry's address in the form that image
// references use.
func RegistryHost(address string) string {
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	host, _, _ := strings.Cut(address, "/")
	switch host {
	case "", hubAddress, "registry-1.docker.io":
		return dockerHub
	}
	return host
}

// ImageHost returns the registry that an image is pulled from; "" if the reference is
// invalid.
func ImageHost(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return reference.Domain(named)
}

// SplitRegistry splits a registry name from an image reference into host and port.
func SplitRegistry(registry string) (host string, port uint16) {
	host, text, err := net.SplitHostPort(registry)
	if err != nil {
		return strings.Trim(registry, "[]"), 443
	}
	number, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return host, 0
	}
	return host, uint16(number)
}

// RegistryAuthFor returns the credentials that were given for an image's registry; "" if there are none.
func (s *Service) RegistryAuthFor(image string) string {
	if s.RegistryAuths == nil {
		// This is a fast path for the common case of a service without credentials, which matters because a
		// service may have many tasks.
		return ""
	}
	return s.RegistryAuths[ImageHost(image)].Reveal()
}

// SetRegistryAuths stores the registry credentials that the service's current and previous specs can use. It
// must be called whenever either spec changes.
func (s *Service) SetRegistryAuths(known map[string]secret.Value) {
	s.RegistryAuths, s.RegistryAuth = nil, secret.Value{}
	if len(known) == 0 {
		return
	}
	for _, spec := range []*swarm.ServiceSpec{&s.Spec, s.Previous} {
		for i, image := range ImagesOf(spec) {
			host := ImageHost(image)
			auth := known[host]
			if host == "" || auth.IsZero() {
				continue
			}
			if s.RegistryAuths == nil {
				s.RegistryAuths = map[string]secret.Value{}
			}
			s.RegistryAuths[host] = auth
			if spec == &s.Spec && i == 0 {
				s.RegistryAuth = auth
			}
		}
	}
}
