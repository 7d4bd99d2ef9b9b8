package session

import (
	"cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// AnnounceCertificates tells all nodes the version of the routes' certificates. Nodes fetch the certificates that they
// do not have, so that a new session does not repeat them all.
func (s *Server) AnnounceCertificates(version string) {
	s.mu.Lock()
	s.certificates = version
	var all []*conn
	for _, c := range s.sessions {
		c.own.add(ownChange{all: true})
		all = append(all, c)
	}
	s.mu.Unlock()
	s.senders.wake(all...)
}

func (s *Server) certificateVersion() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.certificates, api.CertificatesPending)
}
